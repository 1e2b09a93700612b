#!/bin/bash
# build.sh BINARY [FOLDER]: writes a tarball and a Debian package to that folder, or to dist/.
#
# Their version is the binary's release and the commit's time. With RELEASE=1 it is the release alone, and SHA256SUMS is written
# too. FAST=1 compresses little, for tests.
set -euo pipefail
binary=$(realpath "$1")
out=$(realpath --canonicalize-missing "${2:-$(dirname "$0")/../dist}")
cd "$(dirname "$0")/.."
umask 022
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
root=$work/root share=$work/root/usr/share
export SOURCE_DATE_EPOCH=$(git log -1 --format=%ct)
version=$("$binary" --version | cut -d' ' -f1)
if [ -z "${RELEASE:-}" ]; then
  # It sorts before the release that it leads to.
  version+="~$(date -u -d "@$SOURCE_DATE_EPOCH" +%Y%m%d.%H%M%S)"
elif ! grep -qF "## $version " CHANGELOG.md; then
  echo "CHANGELOG.md has no heading for release $version" >&2
  exit 1
fi
if [ -n "${FAST:-}" ]; then gzip_level=1 compression=-Znone; else gzip_level=6 compression="-Zxz -z2"; fi
unpackaged=()
if [[ $(ldd "$binary") = *libswiftCore* ]]; then
  echo "Warning: $1 is a debug build, so the package runs only where this Swift toolchain is installed." >&2
  unpackaged=(--ignore-missing-info --warnings=0)
fi
architecture=$(dpkg --print-architecture)
maintainer=${MAINTAINER:-$(git log -1 --format='%cn <%ce>')}

put() { install -D -m 644 /dev/stdin "$1"; }

# The licenses of everything that is linked in.
licenses() {
  for file in .build/checkouts/*/{LICENSE,NOTICE}* /usr/share/doc/{libssl-dev,liblua5.1-0-dev,lua-cjson-dev}/copyright \
    /usr/share/doc/{libsqlite3-dev,libpcre2-dev,libpg-query-dev,libprotobuf-c-dev,libutf8proc-dev}/copyright; do
    [ ! -f "$file" ] || { printf '\n==== %s ====\n\n' "$(basename "$(dirname "$file")")"; cat "$file"; }
  done
}

install -D -m 755 "$binary" "$root/usr/bin/kintsugi"
strip --remove-section=.comment "$root/usr/bin/kintsugi"
install -m 755 packaging/kintsugi-address "$root/usr/bin"
install -D -m 644 -t "$root/usr/lib/systemd/system" packaging/*.service
"$binary" --generate-completion-script bash | sed '1{/^#!/d}' | put "$share/bash-completion/completions/kintsugi"
"$binary" --generate-completion-script zsh | put "$share/zsh/vendor-completions/_kintsugi"
"$binary" --generate-completion-script fish | put "$share/fish/vendor_completions.d/kintsugi.fish"
python3 -B tools/manual/installed.py --kintsugi "$binary" --share "$share"
licenses | gzip -9n | put "$share/doc/kintsugi/third-party.gz"
gzip -9n < CHANGELOG.md | put "$share/doc/kintsugi/NEWS.gz"
sed 's#see LICENSE#see /usr/share/common-licenses/Apache-2.0#' NOTICE | put "$share/doc/kintsugi/copyright"
cp -r Examples/monitoring "$share/doc/kintsugi/examples/"
chmod -R u=rwX,go=rX "$root"
mkdir -p "$out"
# The packaged program is stripped. These name the functions in its crash notes.
objcopy --only-keep-debug --compress-debug-sections "$binary" "$out/kintsugi-$version-linux-$architecture.symbols"
tarball=kintsugi-$version-linux-$architecture.tar.gz package=kintsugi_${version}_$architecture.deb
tar --create --use-compress-program "gzip -n$gzip_level" --owner=0 --group=0 --sort=name --file "$out/$tarball" \
  --transform 's#^LICENSE#share/doc/kintsugi/LICENSE#' LICENSE --directory "$root/usr" bin lib share

# Debian 12 wants units in /lib.
mv "$root/usr/lib" "$root/lib"
put "$share/lintian/overrides/kintsugi" < packaging/debian/lintian-overrides
printf 'kintsugi (%s) unstable; urgency=medium\n\n  * See NEWS.gz.\n\n -- %s  %s\n' "$version" "$maintainer" \
  "$(date -R -d "@$SOURCE_DATE_EPOCH")" | gzip -9n | put "$share/doc/kintsugi/changelog.gz"
install -D -m 755 -t "$root/DEBIAN" packaging/debian/{postinst,prerm,postrm}
(cd "$root" && find lib usr -type f -exec md5sum {} +) > "$root/DEBIAN/md5sums"
put "$work/debian/control" < /dev/null
libraries=$(cd "$work" && dpkg-shlibdeps "${unpackaged[@]}" -O "$root/usr/bin/kintsugi")
control=$(< packaging/debian/control)
for field in "VERSION=$version" "ARCHITECTURE=$architecture" "MAINTAINER=$maintainer" "LIBRARIES=${libraries#*=}" \
  "SIZE=$(du -sk "$root" | cut -f1)"; do
  control=${control/"@${field%%=*}@"/"${field#*=}"}
done
echo "$control" > "$root/DEBIAN/control"
# shellcheck disable=SC2086
dpkg-deb --root-owner-group $compression --build "$root" "$out/$package"
[ -z "${RELEASE:-}" ] || (cd "$out" && sha256sum "$package" "$tarball" | tee SHA256SUMS)
