#!/bin/sh
# Builds the root file system that all hosts share: Debian with systemd, sshd, sudo, Docker, PostgreSQL and Prometheus.
#
#     unshare --mount --pid --fork sh build-root.sh ROOT
set -eu
root=$1

debootstrap --variant=minbase trixie "$root"
mount -t proc -o ro proc "$root/proc"
mount --rbind /dev "$root/dev"
# Installing a package must not start its service, which would run in the machine's network.
printf '#!/bin/sh\nexit 101\n' > "$root/usr/sbin/policy-rc.d"
chmod 0755 "$root/usr/sbin/policy-rc.d"

env -i PATH=/usr/sbin:/usr/bin DEBIAN_FRONTEND=noninteractive chroot "$root" sh -eu <<'INSIDE'
apt-get update -qq
apt-get install -y -qq --no-install-recommends -o Dpkg::Options::=--force-unsafe-io \
  systemd systemd-sysv dbus openssh-server sudo ca-certificates curl iproute2 procps less libatomic1 \
  postgresql prometheus docker.io docker-cli docker-compose < /dev/null
apt-get clean
rm /usr/sbin/policy-rc.d

# A test starts these on the hosts that need them.
systemctl disable postgresql prometheus docker docker.socket containerd
# These would act on the machine's kernel or disks, or need a terminal or the internet.
systemctl mask systemd-sysctl systemd-binfmt systemd-modules-load systemd-random-seed systemd-pstore \
  sys-fs-fuse-connections.mount sys-kernel-config.mount sys-kernel-debug.mount sys-kernel-tracing.mount \
  fstrim.timer e2scrub_all.timer e2scrub_reap apt-daily.timer apt-daily-upgrade.timer getty.target console-getty
# Docker's own networks need a writable /proc/sys. Containers can still use the host's network.
mkdir -p /etc/docker
echo '{"bridge":"none","iptables":false,"ip6tables":false,"ip-forward":false}' > /etc/docker/daemon.json
: > /etc/machine-id

useradd --create-home --shell /bin/bash admin
echo 'admin ALL=(ALL) NOPASSWD: ALL' > /etc/sudoers.d/admin
install -d -m 0700 ~admin/.ssh
ssh-keygen -q -t ed25519 -N '' -C admin -f ~admin/.ssh/id_ed25519
cp ~admin/.ssh/id_ed25519.pub ~admin/.ssh/authorized_keys
echo "* $(cat /etc/ssh/ssh_host_ed25519_key.pub)" > ~admin/.ssh/known_hosts
chown -R admin: ~admin
INSIDE
