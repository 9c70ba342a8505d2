# shellcheck shell=bash
# The OCI image: the binary, Debian's libc, and nothing else that can be run. Sourced by .ci/package.
: "${stage:?}" "${dist:?}" "${version:?}"

# add_libc ARCH FOLDER: copies the loader and the libraries that FOLDER/root's binary names.
add_libc() (
  arch=$(short_name "$1")
  cd "$2" || exit
  apt_for "$arch" apt-get update -qq
  apt_for "$arch" apt-get download -qq "libc6:$arch"
  dpkg-deb -x libc6_*.deb libc
  loader=$(readelf -l root/usr/bin/millstream | sed -n 's/.*interpreter: \(.*\)\]/\1/p')
  install -D "$(find libc -type f -name "$(basename "$loader")")" "root$loader"
  for library in $(libraries_of root/usr/bin/millstream | grep -v ^ld-linux); do
    install -Dm644 "$(find libc -name "$library")" "root/lib/$1-linux-gnu/$library"
  done
  install -Dm644 -t root/usr/share/doc/libc6 libc/usr/share/doc/libc6/copyright
  # Where scanners look for the packages of an image without dpkg.
  mkdir -p root/var/lib/dpkg/status.d
  dpkg-deb -f libc6_*.deb >root/var/lib/dpkg/status.d/libc6
)

make_image() {
  local context="$stage/$1/image" tree="$stage/$1/tree"
  local root="$context/root"
  install -D -t "$root/usr/bin" "$tree/bin/millstream"
  install -Dm644 -t "$root/usr/share/doc/millstream" "$tree"/share/doc/millstream/{LICENSE,THIRD-PARTY-LICENSES,sbom.cdx.json}
  add_libc "$1" "$context"
  mkdir -p "$root/etc/millstream" "$context/state/millstream"
  echo 'millstream:x:65532:65532::/var/lib/millstream:/sbin/nologin' >"$root/etc/passwd"
  echo 'millstream:x:65532:' >"$root/etc/group"
  echo 'hosts: files dns' >"$root/etc/nsswitch.conf"
  buildah_in "$stage/$1" build --quiet --platform "linux/$(short_name "$1")" --timestamp "$SOURCE_DATE_EPOCH" \
    --label "org.opencontainers.image.version=$version" -t millstream -f packaging/oci/Containerfile "$context" >/dev/null
  buildah_in "$stage/$1" push --quiet millstream "oci-archive:$dist/millstream-$version-$1.oci.tar:millstream:$version"
}
