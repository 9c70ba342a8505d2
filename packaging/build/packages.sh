# shellcheck shell=bash
# The archive, the .deb and the .rpm, from one tree of files. Sourced by .ci/package.
: "${stage:?}" "${dist:?}" "${version:?}" "${release:?}"

# lay_out ARCH BINARY: what goes below /usr or /usr/local.
lay_out() {
  local tree="$stage/$1/tree" generated="$stage/generated"
  local doc="$tree/share/doc/millstream" bom="$dist/millstream-$version-$1.cdx.json"
  install -D "$2" "$tree/bin/millstream"
  install -Dm644 -t "$tree/lib/systemd/system" packaging/linux/millstream.service
  install -Dm644 -t "$tree/share/man/man1" "$generated"/man/*.1
  gzip -9n "$tree"/share/man/man1/*.1
  install -Dm644 "$generated/completions/millstream.bash" "$tree/share/bash-completion/completions/millstream"
  install -Dm644 -t "$tree/share/zsh/site-functions" "$generated/completions/_millstream"
  install -Dm644 -t "$tree/share/fish/vendor_completions.d" "$generated/completions/millstream.fish"
  install -Dm644 -t "$tree/share/millstream" packaging/linux/millstream.toml packaging/monitoring/{alerts.yml,dashboard.json}
  install -D -t "$tree/share/millstream" packaging/linux/after-install
  install -Dm644 -t "$doc" README.md CHANGELOG.md LICENSE
  install -Dm644 -t "$doc/docs" docs/*.md docs/*.png
  install -Dm644 -t "$doc/docs/reference" docs/reference/*.md
  install -Dm644 -t "$doc/docs/internals" docs/internals/*.md
  python3 packaging/build/sbom.py "$1-unknown-linux-gnu" "$2" "$bom" "$doc/THIRD-PARTY-LICENSES"
  install -m644 "$bom" "$doc/sbom.cdx.json"
}

make_archive() {
  local name="millstream-$version-$1-linux"
  cp -a "$stage/$1/tree" "$stage/$1/$name"
  sed -i 's|/usr/bin/|/usr/local/bin/|; s|/usr/share/|/usr/local/share/|' "$stage/$1/$name/lib/systemd/system/millstream.service"
  tar -C "$stage/$1" --sort=name --mtime="@$SOURCE_DATE_EPOCH" --owner=0 --group=0 --numeric-owner -c "$name" |
    gzip -n >"$dist/$name.tar.gz"
}

# system_root ARCH FOLDER: the files of a package.
system_root() {
  install -Dm644 -t "$2/etc/millstream" packaging/linux/millstream.toml
  cp -a "$stage/$1/tree" "$2/usr"
}

make_deb() {
  local root="$stage/$1/deb" size
  system_root "$1" "$root"
  mv "$root"/usr/share/zsh/{site-functions,vendor-completions}
  mv "$root"/usr/share/doc/millstream/{LICENSE,copyright}
  size=$(du -sk --apparent-size "$root" | cut -f 1)
  install -D -t "$root/DEBIAN" packaging/deb/{postinst,prerm,postrm}
  echo /etc/millstream/millstream.toml >"$root/DEBIAN/conffiles"
  (cd "$root" && find usr -type f | LC_ALL=C sort | xargs md5sum >DEBIAN/md5sums)
  cat packaging/deb/control - >"$root/DEBIAN/control" <<END
Version: ${version/-/\~}-$release
Architecture: $(short_name "$1")
Installed-Size: $size
Maintainer: ${MILLSTREAM_MAINTAINER:-The millstream project}
END
  dpkg-deb --root-owner-group -Zxz -z2 --build "$root" "$dist" >/dev/null
}

make_rpm() {
  local top="$stage/$1/rpm"
  system_root "$1" "$top/files"
  # GitHub would rename a file with the tilde of a release candidate, which SHA256SUMS then would not list.
  rpmbuild --quiet -bb --target "$1-linux" --dbpath "$top/db" -D "_topdir $top" -D "_rpmdir $dist" \
    -D "_rpmfilename %%{NAME}-$version-%%{RELEASE}.%%{ARCH}.rpm" \
    -D "our_version ${version/-/\~}" -D "our_release $release" packaging/rpm/millstream.spec
}
