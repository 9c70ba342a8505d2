# Packages the files that .ci/package prepared, unchanged, in a format that rpm on RHEL 7 can read.
%global __os_install_post %{nil}
%global _binary_payload w2.xzdio
%global _build_id_links none
%global _buildhost localhost
%global clamp_mtime_to_source_date_epoch 1
%global use_source_date_epoch_as_buildtime 1

Name: millstream
Version: %{our_version}
Release: %{our_release}
Summary: Replicates MySQL and MariaDB into Apache Doris, exactly once
License: Apache-2.0
AutoReqProv: no
Requires: libc.so.6(GLIBC_2.17)(64bit)
Requires(post): /bin/sh, /usr/sbin/useradd, /usr/bin/install

%description
A change data capture (CDC) tool. It takes an initial snapshot, reads the
binlog, and writes to Doris with Stream Load. It needs no Kafka, Flink or JVM.

%install
cp -a %{_topdir}/files/. %{buildroot}

%files
%dir /etc/millstream
%config(noreplace) /etc/millstream/millstream.toml
/usr/bin/millstream
/usr/lib/systemd/system/millstream.service
/usr/share/bash-completion/completions/millstream
/usr/share/fish/vendor_completions.d/millstream.fish
/usr/share/zsh/site-functions/_millstream
/usr/share/millstream
%doc /usr/share/doc/millstream
%doc /usr/share/man/man1/*

%post -p <lua>
-- In Lua, so that it installs into a root without a shell, too.
if posix.access("/bin/sh", "x") then os.execute("/usr/share/millstream/after-install") end

%preun -p <lua>
if tonumber(arg[2]) == 0 and posix.access("/run/systemd/system") then
  os.execute("systemctl disable --now millstream.service")
end

%postun -p <lua>
if posix.access("/run/systemd/system") then os.execute("systemctl daemon-reload") end
