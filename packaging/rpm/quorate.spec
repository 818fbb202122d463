# Packs the files that packaging/release has put into the directory `staged`. rpmbuild compiles and changes nothing.
%global debug_package %{nil}
%global __os_install_post %{nil}
%global _build_id_links none

Name: quorate
Version: %{package_version}
Release: %{package_revision}
Summary: Consistent store for configuration, service discovery and locks
License: Apache-2.0
Requires(pre): /usr/sbin/groupadd, /usr/sbin/useradd

%description
quorate speaks Consul's HTTP API, DNS and command line, so programs written
for Consul work with it unchanged. One program is the server, the agent of
every host, and the command line.

%package consul
Summary: Link that runs quorate as the command consul
BuildArch: noarch
Requires: quorate
Conflicts: consul

%description consul
Scripts that call consul then work with quorate. This package cannot be
installed together with Consul.

%install
cp -a %{staged}/. %{buildroot}

%pre -f %{preinst}

# The agent is never started or restarted: it needs a role first, and servers must restart one after the other.
%post
for dir in /var/lib/quorate /var/backups/quorate; do
    [ -e "$dir" ] || install -d -o quorate -g quorate -m 0700 "$dir"
done
if [ -d /run/systemd/system ]; then
    systemctl daemon-reload || true
fi
if [ "$1" = 1 ]; then
    echo "Choose a role in /etc/quorate.d/quorate.hcl, and run: systemctl enable --now quorate"
else
    echo "A running agent keeps the old program until you run: systemctl restart quorate"
fi

%preun
if [ "$1" = 0 ] && [ -d /run/systemd/system ]; then
    systemctl disable --now quorate.service || true
fi

# The data, the backups and the user stay.
%postun
if [ -d /run/systemd/system ]; then
    systemctl daemon-reload || true
fi

%files
%defattr(-, root, root, -)
%dir %attr(0750, root, quorate) /etc/quorate.d
%config(noreplace) /etc/quorate.d/quorate.hcl
/usr/bin/quorate
/usr/lib/systemd/system/quorate.service
/usr/share/bash-completion/completions/quorate
/usr/share/fish/vendor_completions.d/quorate.fish
/usr/share/zsh/site-functions/_quorate
/usr/share/quorate
%doc /usr/share/doc/quorate
%doc /usr/share/man/man1/quorate*.1.gz
%license /usr/share/licenses/quorate

%files consul
%defattr(-, root, root, -)
/usr/bin/consul
