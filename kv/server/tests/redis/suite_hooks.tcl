# Replaces the main program of Redis's test_helper.tcl, so that one failure does not hide the tests after it.
#
# It runs one file, and prints a line for each event: a kind, a name and a detail, the last two in hex.
# suite.py defines ::unit, ::exclusions, ::test_seconds and ::resume_after, the number of tests to pass over.

set ::test_server_fd stdout
set ::test_number 0
set ::in_test 0
# The time in milliseconds at which reads fail, or 0 outside a test.
set ::deadline 0

proc report {kind name {detail ""}} {
    puts "@ $kind [binary encode hex [encoding convertto utf-8 $name]] [binary encode hex [encoding convertto utf-8 $detail]]"
    flush stdout
}

proc send_data_packet {fd status data {elapsed 0}} {
    switch $status {
        ok { report passed $data }
        err { set ::failure [join [lrange [split $data "\n"] 1 end] "\n"] }
        ignore { report [expr {$::in_test ? "skipped" : "block"}] $data }
    }
}

# Reads with a deadline: `length` bytes, or a line.
proc read_in_time {fd length} {
    set deadline [expr {$::deadline ? $::deadline : [clock milliseconds] + 1000 * $::test_seconds}]
    set data ""
    fconfigure $fd -blocking 0
    try {
        while {[set left [expr {$deadline - [clock milliseconds]}]] > 0} {
            if {$length eq "line"} {
                if {[gets $fd data] >= 0} { return $data }
            } elseif {$length == -1} {
                append data [read $fd]
            } else {
                append data [read $fd [expr {$length - [string length $data]}]]
                if {[string length $data] == $length} { return $data }
            }
            if {[eof $fd]} { return $data }
            set timer [after $left {set ::woken 1}]
            fileevent $fd readable {set ::woken 1}
            vwait ::woken
            fileevent $fd readable {}
            after cancel $timer
        }
        error "assertion:timed out after $::test_seconds s"
    } finally {
        fconfigure $fd -blocking 1
    }
}
proc ::redis::redis_safe_read {fd length} { read_in_time $fd $length }
proc ::redis::redis_safe_gets {fd} { read_in_time $fd line }

# Commands that only choose an encoding may be refused. Any other error between two tests
# is a failure, but the file goes on.
rename ::redis::__dispatch__ ::redis::dispatch_strictly
proc ::redis::__dispatch__ {id method args} {
    set words [string tolower [join [list $method {*}[lrange $args 0 1]]]]
    set is_optional [regexp {^config [gs]et (\S+-max-(ziplist|listpack|intset)-|list-compress-|stream-node-)} $words]
    if {![catch {::redis::dispatch_strictly $id $method {*}$args} reply]} { return $reply }
    if {$is_optional && [string match ERR* $reply]} { return OK }
    if {$::in_test} { return -code error $reply }
    if {$::test_number >= $::resume_after} { report failed "between tests: $words" $reply }
    if {[regexp {^(assertion:timed out|I/O error)} $reply]} { recover {} }
    return ""
}

# Closes the clients that a failed test left, and replaces the main one, which may be inside MULTI or owed a reply.
proc recover {clients} {
    set outer $::in_test
    set ::in_test 1
    set ::deadline 0
    foreach id $clients { catch {::redis::redisHandle$id close} }
    if {[catch {
        set client [redis $::host $::port]
        for {set tries 50} {$tries && [catch {$client select 9} reply] && [string match BUSY* $reply]} {incr tries -1} {
            catch {$client script kill}
            after 100
        }
        catch {[srv client] close}
        lset ::servers end [dict replace [lindex $::servers end] client $client]
        $client ping
    } reason]} {
        report lost $::test_number $reason
        exit 1
    }
    set ::in_test $outer
}

rename test test_strictly
proc test {name code {okpattern undefined} {tags {}}} {
    if {$::in_test} { return [uplevel 1 [list test_strictly $name $code $okpattern $tags]] }
    if {[incr ::test_number] <= $::resume_after} { return }
    foreach {pattern reason} $::exclusions {
        if {$pattern eq $name || [string match $pattern $name]} { return [report skipped $name $reason] }
    }
    report started $name $::test_number
    set newest $::redis::id
    unset -nocomplain ::failure
    set ::in_test 1
    set ::deadline [expr {[clock milliseconds] + 1000 * $::test_seconds}]
    # test_strictly cuts the prefix of an assertion from every message.
    set code "if {\[catch [list $code] ::result\] == 1} { error \"assertion:\[regsub ^assertion: \$::result {}\]\" }; set ::result"
    uplevel 1 [list test_strictly $name $code $okpattern $tags]
    set ::deadline 0
    set ::in_test 0
    if {[info exists ::failure]} {
        report failed $name $::failure
        recover [lmap id [array names ::redis::fd] { expr {$id > $newest ? $id : [continue]} }]
    }
}

# Runs a block one statement at a time, so that an exception costs only its statement.
proc run_statements {code} {
    set statement ""
    foreach line [split $code "\n"] {
        append statement $line "\n"
        if {![info complete $statement]} continue
        if {[catch {uplevel 1 $statement} reason] == 1 && $::test_number >= $::resume_after} {
            report failed "between tests: [lindex [split [string trim $statement] "\n"] 0]" $reason
        }
        set statement ""
    }
}

rename start_server start_server_strictly
proc start_server {options code} {
    if {!$::in_test} { set code [list run_statements $code] }
    uplevel 1 [list start_server_strictly $options $code]
}

# Lets tests that the suite would run after all others run in their place.
proc run_solo {name code} { uplevel 1 $code }

execute_test_file $::unit
report done $::unit
