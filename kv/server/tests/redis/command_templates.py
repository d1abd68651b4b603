"""The commands of the differential tester, as templates that random_commands.py expands.

A word in lower case is a random value of that kind. (a|b) is a choice, [a] is optional, and {a} is repeated.
A leading `!` keeps the command from being mangled, since it might then block or depend on the clock.
"""


def lines(text: str) -> list[str]:
    return [line.strip() for line in text.strip().splitlines()]


STRING = lines("""
    SET string value [NX|XX] [GET] [EX seconds|KEEPTTL]
    SET string integer
    (GET|STRLEN|GETDEL|INCR|DECR) string
    APPEND string value
    INCRBY string integer
    INCRBYFLOAT string fraction
    GETRANGE string index index
    SETRANGE string count value
    GETEX string [EX seconds|PERSIST]
    (GETSET|SETNX) string value
    (MSET|MSETNX) {string value}
    MGET {key}
    !(PFADD sketch {member}|PFMERGE sketch {sketch}|PFCOUNT sketch sketch)
    LCS string string [LEN|IDX [MINMATCHLEN count] [WITHMATCHLEN]]
    SETBIT string offset (0|1)
    GETBIT string offset
    BITCOUNT string [index index [BYTE|BIT]]
    BITPOS string (0|1) [index [index [BYTE|BIT]]]
    BITOP (AND|OR|XOR|NOT) string {string}
    BITFIELD string {[OVERFLOW (WRAP|SAT|FAIL)] (GET width slot|SET width slot integer|INCRBY width slot integer)}
    BITFIELD string [OVERFLOW (WRAP|SAT|FAIL)] (SET|INCRBY) width slot integer
    BITFIELD_RO string {GET width slot} [[SET width slot integer]]
""")

HASH = lines("""
    (HSET|HMSET) hash {member value}
    HSET hash {member integer}
    HSETNX hash member value
    (HGET|HEXISTS|HSTRLEN) hash member
    (HMGET|HDEL) hash {member}
    (HLEN|HGETALL|HKEYS|HVALS) hash
    HINCRBY hash member integer
    HINCRBYFLOAT hash (f1|member) fraction
    HRANDFIELD hash [picks [WITHVALUES]]
    !HSCAN hash 0 [MATCH pattern] [COUNT (7|1000|0|x)]
""")

SET = lines("""
    SADD set {member} {member}
    SADD set {integer}
    (SREM|SMISMEMBER) set {member}
    SISMEMBER set member
    (SCARD|SMEMBERS) set
    SMOVE set set member
    (SINTER|SUNION|SDIFF) {set}
    (SINTERSTORE|SUNIONSTORE|SDIFFSTORE) set {set}
    SINTERCARD (1 set|2 set set|3 set set set) [LIMIT count]
    (SPOP|SRANDMEMBER) set [picks]
    !SSCAN set 0 [MATCH pattern] [COUNT (7|1000|0|x)]
""")

LIST = lines("""
    (LPUSH|RPUSH) list {member} {member}
    (LPUSH|RPUSH|LPUSHX|RPUSHX) list {member}
    (LPOP|RPOP) list [count]
    LLEN list
    (RPUSH sortlist {score}|LTRIM sortlist front back)
    (SORT|SORT_RO) sortlist [LIMIT index picks] [ASC|DESC] [ALPHA] [[BY NOSORT]] [GET #] [[STORE list]]
    LINDEX list index
    LSET list index member
    LRANGE list index index
    LTRIM list (index index|front back|front back)
    LINSERT list (BEFORE|AFTER) member member
    LREM list picks member
    LPOS list member [RANK picks] [COUNT count] [MAXLEN index]
    RPOPLPUSH list list
    LMOVE list list (LEFT|RIGHT) (LEFT|RIGHT)
    LMPOP (1 list|2 list list) (LEFT|RIGHT) [COUNT count]
    !(BLPOP|BRPOP) {list} timeout
    !(BRPOPLPUSH list list|BLMOVE list list (LEFT|RIGHT) (LEFT|RIGHT)) timeout
    !BLMPOP timeout (1 list|2 list list) (LEFT|RIGHT) [COUNT count]
""")

ZSET = lines("""
    ZADD zset {score member} {score member}
    ZADD zset [NX|XX] [GT|LT] [CH] {score member}
    ZADD zset [NX|XX] [GT|LT] INCR score member
    ZINCRBY zset score member
    (ZREM|ZMSCORE) zset {member}
    (ZSCORE|ZRANK|ZREVRANK) zset member
    (ZRANK|ZREVRANK) zset member
    ZCARD zset
    SORT lexset BY NOSORT [LIMIT index picks] [DESC]
    GEOADD zset [NX|XX] [CH] {score score member}
    ZCOUNT zset bound bound
    (ZRANGE|ZREVRANGE) zset index index [WITHSCORES]
    ZRANGE zset (index index|bound bound BYSCORE) [REV] [LIMIT index picks] [WITHSCORES]
    (ZRANGEBYSCORE|ZREVRANGEBYSCORE) zset bound bound [WITHSCORES] [LIMIT index picks]
    ZRANGESTORE zset zset (index index [REV]|bound bound BYSCORE [REV] [LIMIT index picks])
    (ZREMRANGEBYRANK zset index index|ZREMRANGEBYSCORE zset bound bound)
    (ZPOPMIN|ZPOPMAX) zset [count]
    ZMPOP (1 zset|2 zset zset) (MIN|MAX) [COUNT count]
    (ZUNION|ZINTER) 2 zset (zset|set) [WEIGHTS score score] [AGGREGATE (SUM|MIN|MAX)] [WITHSCORES]
    (ZUNIONSTORE|ZINTERSTORE) zset 2 (zset|set) zset [WEIGHTS score score] [AGGREGATE (SUM|MIN|MAX)]
    (ZDIFF 2 zset (zset|set) [WITHSCORES]|ZDIFFSTORE zset 2 zset (zset|set))
    ZINTERCARD 2 zset (zset|set) [LIMIT count]
    ZRANDMEMBER zset [picks [WITHSCORES]]
    !ZSCAN zset 0 [MATCH pattern] [COUNT (7|1000|0|x)]
    !((BZPOPMIN|BZPOPMAX) {zset} timeout|BZMPOP timeout 2 zset zset (MIN|MAX) [COUNT count])
    !ZADD lexset {0 member} {0 member}
    (ZRANGEBYLEX|ZREVRANGEBYLEX) lexset lex lex [LIMIT index picks]
    ((ZLEXCOUNT|ZREMRANGEBYLEX) lexset lex lex|ZRANGE lexset lex lex BYLEX [REV] [LIMIT index picks])
""")

STREAM = lines("""
    XADD stream newid {member value}
    XADD stream newid member value
    XADD stream [NOMKSTREAM] [(MAXLEN [=] length|MINID [=] id)] (newid|id) member value
    !XADD stream (MAXLEN ~ length|MINID ~ id) [LIMIT count] newid member value
    XTRIM stream (MAXLEN [=] length|MINID [=] id) [[LIMIT count]]
    !XTRIM stream (MAXLEN ~ length|MINID ~ id) [LIMIT count]
    XLEN stream
    XDEL stream {id}
    (XRANGE stream (-|edge) (+|edge)|XREVRANGE stream (+|edge) (-|edge)) [COUNT count]
    XREAD [COUNT count] STREAMS (stream (id|$|0)|stream stream id id)
    !XREAD BLOCK (1|-1|x) STREAMS stream (id|$)
    XSETID stream (id|newid) [ENTRIESADDED length] [MAXDELETEDID id]
    XGROUP CREATE stream group (0|$|id) [MKSTREAM] [[ENTRIESREAD count]]
    XGROUP CREATE stream group 0 MKSTREAM
    XGROUP (SETID stream group (0|$|id) [ENTRIESREAD count]|DESTROY stream group)
    XGROUP (CREATECONSUMER|DELCONSUMER) stream group consumer
    XREADGROUP GROUP group consumer [COUNT count] STREAMS stream >
    XREADGROUP GROUP group consumer [COUNT count] [NOACK] STREAMS (stream (>|0|id)|stream stream > (>|0))
    XREADGROUP GROUP group consumer COUNT (1|2|5) STREAMS stream >
    XACK stream group {id} {id}
    XCLAIM stream group consumer 0 {id} {id} [JUSTID]
    XPENDING stream group - + 100 [consumer]
    XPENDING stream group [[IDLE idle] (-|edge) (+|edge) count [consumer]]
    XCLAIM stream group consumer idle {id} [IDLE idle] [RETRYCOUNT count] [FORCE] [JUSTID] [[LASTID id]]
    XAUTOCLAIM stream group consumer idle (0-0|id) [COUNT count] [JUSTID]
    XINFO (STREAM stream [FULL [COUNT count]]|GROUPS stream|CONSUMERS stream group)
""")

KEYSPACE = lines("""
    (DEL|UNLINK|EXISTS|TOUCH) {key}
    (TYPE|TTL|PTTL|PERSIST|EXPIRETIME) key
    (RENAME|RENAMENX) key key
    COPY key key [DB database] [REPLACE]
    MOVE key database
    EXPIRE key (seconds|seconds|seconds|-1) [NX|XX]
    EXPIREAT key moment [NX|XX|GT|LT]
    SET key value [GET] [KEEPTTL]
    (DBSIZE|KEYS (*|pattern)|DBSIZE|KEYS *|FLUSHDB)
""")

FAMILIES = {"string": STRING, "hash": HASH, "set": SET, "list": LIST, "zset": ZSET, "stream": STREAM}

# The command that fills a large collection, and the part of it that is repeated.
GROWTH = {
    "hash": ("HSET hash", "member value"),
    "set": ("SADD set", "member"),
    "list": ("(LPUSH|RPUSH) list", "member"),
    "zset": ("ZADD zset", "score member"),
}
