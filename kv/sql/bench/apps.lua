-- Sessions that want the same rows, for apps.py: `sysbench apps.lua --pattern=NAME run`.

sysbench.cmdline.options = { pattern = { "the name of the pattern", "" } }

local function any(count)
  return sysbench.rand.uniform(1, count)
end

local function add(id, amount)
  db:query(string.format("UPDATE counters SET n = n + %d WHERE id = %d", amount, id))
end

local patterns = {
  counter = function()
    add(1, 1)
  end,
  upsert = function()
    db:query("INSERT INTO counters (id, name, n) VALUES (2, 'c2', 1) ON DUPLICATE KEY UPDATE n = n + 1")
  end,
  for_update = function()
    db:query("BEGIN")
    db:query("SELECT n FROM counters WHERE id = 3 FOR UPDATE")
    add(3, 1)
    db:query("COMMIT")
  end,
  transfer = function()
    local one, other = 10 + any(10), 10 + any(10)
    db:query("BEGIN")
    add(math.min(one, other), -1)
    add(math.max(one, other), 1)
    db:query("COMMIT")
  end,
  children = function()
    db:query("INSERT INTO children (parent) VALUES (4)")
  end,
  references = function()
    db:query("BEGIN")
    for _ = 1, 4 do
      db:query(string.format("INSERT INTO children (parent) VALUES (%d)", 20 + any(20)))
    end
    db:query("COMMIT")
  end,
  queue = function()
    db:query("INSERT INTO jobs (state) VALUES (0)")
    db:query("BEGIN")
    local id = db:query_row("SELECT id FROM jobs WHERE state = 0 ORDER BY id LIMIT 1 FOR UPDATE SKIP LOCKED")
    if id then
      db:query("DELETE FROM jobs WHERE id = " .. id)
    end
    db:query("COMMIT")
  end,
  cart = function()
    local user = any(100)
    db:query("BEGIN")
    db:query(string.format("INSERT INTO carts (user) VALUES (%d)", user))
    for n = 1, 3 do
      db:query(string.format("INSERT INTO items VALUES (LAST_INSERT_ID(), %d, %d)", n, user))
    end
    db:query("COMMIT")
  end,
}

function thread_init()
  db = sysbench.sql.driver():connect()
end

function event()
  patterns[sysbench.opt.pattern]()
end
