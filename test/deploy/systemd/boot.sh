#!/bin/sh
# Runs one host until it powers off. Each stage starts the next one in further namespaces.
#
#     sh boot.sh start DIRECTORY NAME NUMBER LAYERS CGROUP SWITCH_PID
set -eu
stage=$1
shift
directory=$1 name=$2 number=$3 layers=$4 cgroup=$5 switch=$6
host=$directory/$name
root=$host/root

case $stage in
start)
  echo $$ > "$cgroup/cgroup.procs"
  exec unshare --net sh "$0" connect "$@"
  ;;

connect)
  # The address decides the MAC address, so the other hosts' ARP caches stay valid after a boot.
  ip link add eth0 address "02:00:00:00:00:$number" type veth peer name "port$$" netns "$switch"
  nsenter --target "$switch" --net ip link set "port$$" master switch up
  ip address add "10.0.0.$number/24" dev eth0
  ip link set eth0 up
  mkdir -p "$host/root" "$host/upper" "$host/work" "$host/docker"
  # In a PID namespace, reboot(2) ends the first process with SIGHUP.
  code=129
  while [ $code = 129 ]; do
    code=0
    unshare --mount --propagation private --pid --fork --uts --ipc sh "$0" init "$@" || code=$?
  done
  ;;

init)
  # Only this process enters the cgroup that systemd manages. /proc is still the machine's.
  read -r pid _ < /proc/self/stat
  echo "$pid" > "$host/pid"
  mkdir "$cgroup/boot-$pid"
  echo 0 > "$cgroup/boot-$pid/cgroup.procs"
  exec unshare --cgroup sh "$0" mount "$@"
  ;;

mount)
  mount -t overlay -o "lowerdir=$layers,upperdir=$host/upper,workdir=$host/work" overlay "$root"
  cd "$root"
  echo "$name" > etc/hostname
  cp "$directory/hosts" etc/hosts
  : > etc/resolv.conf
  mkdir -p mnt/backups var/lib/docker
  mount --bind "$directory/backups" mnt/backups
  # Docker's overlays cannot be stored on an overlay.
  mount --bind "$host/docker" var/lib/docker

  mount -t proc proc proc
  for path in proc/sys proc/sysrq-trigger proc/irq proc/bus; do
    if [ -e $path ]; then mount --bind -o ro $path $path; fi
  done
  mount -t sysfs -o ro sysfs sys
  mount -t cgroup2 cgroup2 sys/fs/cgroup
  mount -t tmpfs -o mode=755 tmpfs run
  mount -t tmpfs -o mode=755 tmpfs dev
  for device in null zero full random urandom tty; do cp -a /dev/$device dev/; done
  mkdir dev/pts dev/shm
  mount -t devpts -o newinstance,ptmxmode=0666,mode=0620,gid=5 devpts dev/pts
  ln -s pts/ptmx dev/ptmx

  mkdir -p run/machine
  pivot_root . run/machine
  umount --lazy /run/machine
  # These capabilities reach the machine's clock, kernel and logs from any namespace.
  exec env -i container=millrace-test /usr/bin/setpriv \
    --bounding-set -sys_time,-sys_module,-sys_rawio,-syslog,-audit_control,-audit_read,-mac_admin,-wake_alarm \
    /usr/lib/systemd/systemd
  ;;
esac
