#!/bin/sh
# Runs a command in new namespaces and cgroups, in which only DIRECTORY is writable. The namespaces and all their
# processes end with the command. Usage: sandbox.sh DIRECTORY COMMAND...
set -eu
directory=$1
shift
name=millrace-$(basename "$directory")

if [ -e /sys/fs/cgroup/cgroup.controllers ]; then
  # In cgroup v2, a cgroup with processes cannot pass controllers to a child. Only the root is exempt.
  cgroups=/sys/fs/cgroup/$name
else
  # These are children of the caller's cgroups, so the caller's limits still apply.
  cgroups=$(while IFS=: read -r _ controllers path; do
    hierarchy=/sys/fs/cgroup/${controllers#name=}
    [ -n "$controllers" ] || hierarchy=/sys/fs/cgroup/unified
    [ ! -e "$hierarchy/cgroup.procs" ] || echo "$hierarchy${path%/}/$name"
  done < /proc/self/cgroup)
fi

clean_up() {
  # The signal for a parent's death can arrive once for each of its threads.
  trap '' HUP INT TERM
  [ -z "${sandbox:-}" ] || kill -KILL "$sandbox" 2> /dev/null || true
  for cgroup in $cgroups; do
    # A cgroup is busy until the kernel has ended its processes.
    for _ in $(seq 300); do
      if [ ! -d "$cgroup" ] || find "$cgroup" -depth -type d -exec rmdir {} + 2> /dev/null; then break; fi
      sleep 0.2
    done
  done
}
trap clean_up EXIT
trap 'trap "" HUP INT TERM; exit 1' HUP INT TERM

for cgroup in $cgroups; do
  mkdir "$cgroup"
  # A new cpuset of cgroup v1 has no CPUs and no memory.
  if [ -e "$cgroup/tasks" ] && [ -e "$cgroup/cpuset.cpus" ]; then
    for file in cpuset.cpus cpuset.mems; do cat "$cgroup/../$file" > "$cgroup/$file"; done
    echo 1 > "$cgroup/cgroup.clone_children"
  fi
done

# shellcheck disable=SC2016
enter='until grep -q . /proc/self/uid_map; do sleep 0.1; done; exec "$@"'
# The shell stays PID 1, because that process must reap the orphans of the container runtime.
# shellcheck disable=SC2016
protect='mount --bind "$0" "$0"
  mount -o remount,bind,ro /
  mount -t tmpfs tmpfs /run
  TMPDIR=$0 HOME=$0 "$@"'
# In a user namespace, root has no capabilities on the machine, and the kubelet accepts that it cannot set sysctls.
setpriv --pdeathsig KILL unshare --user sh -ec "$enter" sh \
  unshare --mount --pid --net --uts --ipc --cgroup --fork --kill-child --mount-proc \
  sh -ec "$protect" "$directory" "$@" &
sandbox=$!
for cgroup in $cgroups; do echo $sandbox > "$cgroup/cgroup.procs"; done
while [ "$(readlink /proc/$sandbox/ns/user)" = "$(readlink /proc/self/ns/user)" ]; do sleep 0.1; done
for map in gid_map uid_map; do echo '0 0 65536' > /proc/$sandbox/$map; done
status=0
wait $sandbox || status=$?
sandbox=
exit $status
