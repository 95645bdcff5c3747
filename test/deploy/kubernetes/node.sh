#!/bin/sh
# Prepares the mounts and cgroups of a node, and runs containerd. The working directory belongs to the node.
# Usage, in new mount and UTS namespaces inside sandbox.sh: node.sh NAME
set -eu
hostname "$1"
mkdir lib log
mount --bind lib /var/lib
mount --bind log /var/log

# "ip netns exec" has mounted a new /sys. The cgroups that are mounted here have the sandbox's cgroup as their root.
mount -o remount,bind,ro /sys
if [ "$(wc -l < /proc/self/cgroup)" = 1 ]; then
  mount -t cgroup2 cgroup2 /sys/fs/cgroup
  cd /sys/fs/cgroup
  mkdir -p daemons "$1"
  while [ -n "$(cat cgroup.procs)" ]; do
    for pid in $(cat cgroup.procs); do echo "$pid" > daemons/cgroup.procs || true; done
  done
  sed 's/[^ ]\+/+&/g' cgroup.controllers > cgroup.subtree_control
  cd -
else
  mount -t tmpfs tmpfs /sys/fs/cgroup
  for controllers in $(cut -d: -f2 /proc/self/cgroup); do
    hierarchy=/sys/fs/cgroup/${controllers#name=}
    mkdir "$hierarchy"
    mount -t cgroup -o "$controllers" cgroup "$hierarchy"
    mkdir "$hierarchy/$1"
  done
fi
mount --make-rshared /
exec containerd --config containerd.toml
