#!/bin/sh
# Builds the Debian package from the programs in BIN, into OUT: `make deb`. Needs dpkg-dev and binutils.
set -eu
umask 022

BIN=${BIN:-target/release} OUT=${OUT:-target/debian}
here=$(dirname "$0")
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
root=$work/debian/tinykv
share=$root/usr/share

# put FILE: writes stdin to a file, and creates its folder.
put() { mkdir -p "$(dirname "$1")" && cat >"$1"; }

mkdir -p "$share/bash-completion/completions" "$share/zsh/vendor-completions" "$share/fish/vendor_completions.d"
"$BIN/tinykv" man "$share/man/man1"
for program in tinykv tinykv-server tinyscheduler-server; do
    install -D --strip "$BIN/$program" "$root/usr/bin/$program"
    completions=completions
    if [ $program != tinykv ]; then
        completions=--print-completions
        "$BIN/$program" --print-man >"$share/man/man1/$program.1"
    fi
    "$BIN/$program" $completions bash >"$share/bash-completion/completions/$program"
    "$BIN/$program" $completions zsh >"$share/zsh/vendor-completions/_$program"
    "$BIN/$program" $completions fish >"$share/fish/vendor_completions.d/$program.fish"
done
install -D --strip "$BIN/tinysql-server" "$root/usr/bin/tinysql-server"
gzip -9n "$share"/man/man1/*

for unit in "$here"/../*.service "$here"/../*.timer; do
    sed 's|/usr/local/bin|/usr/bin|; /useradd/d' "$unit" | put "$root/usr/lib/systemd/system/$(basename "$unit")"
done
install -D -m 644 -t "$share/tinykv" "$here/../dashboard.json" "$here/../alerts.yaml"
install -D -m 644 "$here/../../../LICENSE" "$share/doc/tinykv/copyright"
install -D -t "$root/DEBIAN" "$here/postinst" "$here/prerm"

put "$root/etc/tinykv/tinykv.toml" <<'END'
# `tinykv-server --print-config` lists all keys.
path = "/var/lib/tinykv/data"
END
echo '# `tinysql-server --print-config` lists all keys.' | put "$root/etc/tinykv/tinysql.toml"
echo ADDRESS=127.0.0.1 | put "$root/etc/tinykv/scheduler"
printf '/etc/tinykv/%s\n' tinykv.toml tinysql.toml scheduler | put "$root/DEBIAN/conffiles"

# dpkg-shlibdeps runs only in what looks like a source package.
: >"$work/debian/control"
libraries=$(cd "$work" && dpkg-shlibdeps -O debian/tinykv/usr/bin/*)
put "$root/DEBIAN/control" <<END
Package: tinykv
Version: $("$BIN/tinykv" --version | cut -d ' ' -f 2)
Architecture: $(dpkg --print-architecture)
Maintainer: ${MAINTAINER:-tinykv <root@localhost>}
Installed-Size: $(du -sk "$root" | cut -f 1)
Depends: ${libraries#shlibs:Depends=}, passwd
Section: database
Priority: optional
Description: distributed transactional key-value store
 The store, the scheduler of a cluster, the SQL server and the command line.
 It speaks the protocols of Redis, TiKV and MySQL.
END
mkdir -p "$OUT"
dpkg-deb --root-owner-group --build "$root" "$OUT"
