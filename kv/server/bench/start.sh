# For the scripts beside it, which source it: a cluster of stores on this machine, with regions of equal size, medians,
# and the report. The cluster needs BIN, the folder of the programs, and work, a folder for data.

launcher=''

# start_cluster STORES REGIONS FLAGS..: starts a scheduler and stores with these flags. Returns once each region has
# all its copies, and leaders are spread over the stores. Sets native, the addresses of the stores; scheduler, its
# address; pids, the processes of the stores; and launcher.
start_cluster() {
    stores=$1 regions=$2
    shift 2
    launch "$stores" -- --log-level warn "$@"
    # Many small changes at once, and nothing that would undo them.
    "$BIN/tinykv" --addr "$native" admin config merge_regions=false balance_flow=false transfers_per_store=1000 >"$work/config"
    split_keys
    until is_settled; do sleep 0.2; done
}

# launch STORES FLAGS..: runs `tinykv cluster start` with these flags until it is ready, and sets the same variables.
launch() {
    : >"$work/ready"
    "$BIN/tinykv" cluster start --path "$work/data" --nodes "$@" >"$work/ready" &
    launcher=$!
    until grep -q '^ready' "$work/ready"; do kill -0 $launcher; sleep 0.05; done
    native=$(sed -n 's/^ready native=\([^ ]*\) .*/\1/p' "$work/ready")
    scheduler=$(sed -n 's/^scheduler, pid .* at \([^ ]*\): .*/\1/p' "$work/ready")
    pids=$(awk '$1 ~ /^[0-9]+$/ && $3 ~ /:/ { print $2 }' "$work/ready")
}

# Ticks of CPU that the stores have had, all together.
cpu_ticks() { for pid in $pids; do sed 's/.*) //' "/proc/$pid/stat"; done | awk '{ sum += $12 + $13 } END { print sum }'; }

# Splits the KEYS of `tinykv bench` into $regions. A leader of version 0.1.0 has ids for about a hundred new regions at a time.
split_keys() {
    while :; do
        "$BIN/tinykv" --addr "$native" admin regions >"$work/regions"
        awk -v n="$regions" -v total="${split_total:-${KEYS:-100000}}" -v prefix="${split_prefix:-key:}" '
            NR > 1 { id[++count] = $1; start[count] = ($2 == "-") ? "" : $2 }
            END {
                at = 1
                for (i = 1; i < n; i++) {
                    key = sprintf("%s%012.0f", prefix, int(i * total / n))
                    while (at < count && start[at + 1] <= key) at++
                    if (start[at] != key && missing[at] < 100) { missing[at]++; keys[at] = keys[at] " --at " key }
                }
                for (at = 1; at <= count; at++) if (missing[at]) print id[at] keys[at]
            }' "$work/regions" >"$work/splits"
        [ -s "$work/splits" ] || return 0
        # A region that is being moved refuses, and is asked again.
        while read -r split; do
            # shellcheck disable=SC2086
            "$BIN/tinykv" --addr "$native" admin split $split </dev/null || true
        done <"$work/splits" >"$work/split" 2>&1
        sleep 0.5
    done
}

# Whether there are $regions, nothing pends, and leaders are as equally spread as the scheduler wants.
is_settled() {
    "$BIN/tinykv" --addr "$native" admin status |
        awk -v regions="$regions" 'NR == 2 { exit !($1 == regions && $2 + $3 + $4 + $5 + $6 == 0) }' &&
        "$BIN/tinykv" --addr "$native" admin stores | awk '
            NR > 1 { sum += $4; n++; if (n == 1 || $4 < min) min = $4; if ($4 > max) max = $4 }
            END { exit !(max - min <= 1 + sum / 20 / n) }'
}

stop_cluster() {
    if [ -n "$launcher" ]; then kill "$launcher" 2>/dev/null || true; wait "$launcher" 2>/dev/null || true; fi
    launcher=''
    rm -rf "$work/data"
}

tinykv() { "$BIN/tinykv" --addr "$native" "$@"; }

# figure NAME [FILE]: the first number of this name in a report in $work, which is that of all requests.
figure() { tr '{,' '\n\n' <"$work/${2:-report}" | sed -n "s/.*\"$1\": *\([0-9.]*\).*/\1/p" | head -n 1; }

# The worst tenth of a second in the last report, as a part of RATE.
dip() { figure slowest_100ms | awk -v rate="$RATE" '{ printf "%.2f", $1 / rate * 10 }'; }

median() { sort -n | awk '{ a[NR] = $1 } END { m = (NR + 1) / 2; print (a[int(m)] + a[int(m + 0.5)]) / 2 }'; }

# column FILE NUMBER: the median of a column.
column() { cut -d' ' -f"$2" "$1" | median; }

# record QUESTION VARIANT SYSTEM UNIT FIGURE [ROUND]: hands a figure to the report of `make bench`. Record ours first.
record() { printf '%s\t%s\t%s\t%s\t%s\t%s\n' "$1" "$2" "$3" "$4" "$5" "${6:-0}" >>"${BENCH_SAMPLES:-/dev/null}"; }

# record_column QUESTION VARIANT SYSTEM UNIT FILE NUMBER: the same for a column of a file with a line for each round.
record_column() {
    cut -d' ' -f"$6" "$5" | grep . | nl -v 0 | while read -r round value; do record "$1" "$2" "$3" "$4" "$value" "$round"; done
}
