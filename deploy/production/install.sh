# shellcheck shell=sh
# Installs or updates Millrace on one host. See docs/operations/production.md
#
#   sudo sh install-1.sh                                  install, and start the services whose files have changed
#   sudo sh install-1.sh --restore REPOSITORY [OPTIONS]   first run 'millrace backup restore' with these arguments
#
# 'millrace security init --production' adds the host's variables and files to this code.
# shellcheck disable=SC2154
set -eu

config=/etc/millrace
units=/etc/systemd/system
data=/var/lib/millrace/data
# What this script has installed and started, and the files that it has replaced.
state=$config/.install
# The PATH of systemd's services.
PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin

fail() {
  echo "error: $*" >&2
  exit 1
}

# Prints the name of a service's system user, which is also the name of its unit.
account_of() { if [ "$1" = broker ]; then echo millrace; else echo "millrace-$1"; fi; }
has_service() { case " $services " in *" $1 "*) true ;; *) false ;; esac; }
has_backup_directory() { has_service backup && [ "${repository#s3://}" = "$repository" ]; }
has_data() { [ -n "$(ls -A $data 2> /dev/null)" ]; }
compose() { docker compose --project-directory $config "$@"; }
stage() { printf %s "$2" > "$staging/$1"; }
target_of() { case $1 in *.service) echo "$units/$1" ;; *) echo "$config/$1" ;; esac; }

# Prints the service whose user may read a file, or nothing for a file without secrets.
service_of() {
  case $1 in
    broker* | secrets.key) echo broker ;;
    backup.* | relay.*) echo "${1%.*}" ;;
  esac
}

check_host() {
  [ "$(id -u)" = 0 ] || fail 'this script must run as root; use sudo'
  if [ -n "$image" ]; then
    docker compose version > /dev/null || fail 'cannot run docker compose; install Docker Engine with its Compose plugin'
    docker image inspect "$image" > /dev/null 2>&1 || docker pull "$image" || fail "load the image $image first"
  else
    [ -d /run/systemd/system ] || fail "this host does not run systemd; pass --compose to 'millrace security init'"
    runuser -u nobody -- env PATH="$PATH" millrace --version > /dev/null ||
      fail "a service cannot run millrace; install Node.js and the package for all users, in one of $PATH"
  fi
  if [ -f $state/identity ] && [ "$(cat $state/identity)" != "$identity" ]; then
    fail "this script is for $identity, but this host is $(cat $state/identity); if you intend that, delete $state/identity"
  fi
  # Old settings can delete data, for example through a shorter retention.
  if [ -f $state/identity ] && [ "$(cat $state/revision)" -gt "$revision" ]; then
    fail "this script is older than the one that was last run here; use the latest script, or delete $state/identity"
  fi
  # Behind NAT, a host does not have the address of its own name.
  getent ahosts "$host" | cut -d ' ' -f 1 | grep -qxF "$(echo "127.0.0.1 127.0.1.1 $(hostname -I)" | tr ' ' '\n')" ||
    echo "warning: this script is for $host, but that name does not resolve to an address of this machine" >&2
}

# Fails if the installation would overwrite a file that this script has not written.
check_local_changes() {
  for name in $names; do
    target=$(target_of "$name")
    if [ ! -e "$target" ] || cmp -s "$staging/$name" "$target"; then continue; fi
    grep -qxF "$(sha256sum "$target")" $state/checksums 2> /dev/null ||
      fail "$target was changed on this host; make that change where you run 'millrace security init' (for a unit: with 'systemctl edit'), and move the file away"
  done
}

check_restore() {
  [ "$1" = --restore ] && [ $# -ge 2 ] || fail "unknown arguments '$*'; the only option is --restore REPOSITORY"
  [ "$node_id" = 1 ] || fail 'restore the first host only; the other brokers copy its data'
  ! has_data || fail "$data is not empty; stop every broker, and move its data away"
}

create_accounts() {
  for service in $services; do
    account=$(account_of "$service")
    id "$account" > /dev/null 2>&1 ||
      useradd --system --user-group --home-dir /nonexistent --shell /usr/sbin/nologin "$account"
  done
  install -d -m 0700 -o millrace -g millrace "${data%/*}"
  has_backup_directory || return 0
  install -d -m 0700 -o millrace-backup -g millrace-backup "$repository"
  [ "$(stat -c %d "$repository")" != "$(stat -c %d "${data%/*}")" ] ||
    echo "warning: $repository is on the same file system as the data, so one failure can destroy both" >&2
}

# Adds what depends on this host to the units or to the Compose file.
stage_supervisor_files() {
  if [ -z "$image" ]; then
    has_backup_directory || return 0
    printf '\n[Unit]\nRequiresMountsFor=%s\n\n[Service]\nReadWritePaths=%s\n' "$repository" "$repository" \
      >> "$staging/millrace-backup.service"
    return
  fi
  {
    echo "IMAGE=$image"
    echo "COMPOSE_PROFILES=$(echo "$services" | tr ' ' ,)"
    for service in $services; do
      account=$(account_of "$service")
      echo "$(echo "$service" | tr '[:lower:]' '[:upper:]')_USER=$(id -u "$account"):$(id -g "$account")"
    done
    if has_backup_directory; then echo "BACKUP_VOLUME=$repository:$repository"; fi
  } > "$staging/.env"
}

install_files() {
  install -d -m 0755 $config
  install -d -m 0700 $state $state/replaced
  for name in $names; do
    target=$(target_of "$name")
    if ! cmp -s "$staging/$name" "$target"; then
      # An old script can lack a newer key, so keep what it replaces.
      if [ -e "$target" ]; then cp --backup=numbered "$target" $state/replaced/; fi
      service=$(service_of "$name")
      if [ -n "$service" ]; then owner=$(account_of "$service") mode=0400; else owner=root mode=0644; fi
      install -m $mode -o "$owner" -g "$owner" "$staging/$name" "$target.next"
      sync "$target.next"
      mv "$target.next" "$target"
    fi
    grep -qxF "$(sha256sum "$target")" $state/checksums 2> /dev/null || sha256sum "$target" >> $state/checksums
  done
}

# Runs a command with the login and the key of the backup service. It runs as root, because an old repository can belong
# to a user ID of the lost host.
backup_client() {
  if [ -n "$image" ]; then
    if [ -d "${source:-}" ]; then mount=$source:$source; else mount=/mnt; fi
    compose run --rm -T --user 0 --cap-add DAC_OVERRIDE -v "${data%/*}:${data%/*}" -v "$mount" --entrypoint millrace backup "$@"
  else
    systemd-run --quiet --pipe --wait --collect --property EnvironmentFile=$config/backup.env /usr/bin/env millrace "$@"
  fi
}

# The first host starts a new cluster if it has no data and finds no other broker. A repository accepts only the backups
# of one cluster, so the new cluster needs one that is empty, and that no old cluster can still claim.
check_new_cluster() {
  if [ "$node_id" != 1 ] || has_data; then return; fi
  if backup_client topic list > /dev/null 2>&1; then
    [ $# = 0 ] || fail "the old cluster is still running; on every host, run systemctl stop 'millrace*' and move $data away"
    return
  fi
  backups=$(backup_client backup list --json "$repository") || fail "cannot use the repository $repository"
  [ -z "$backups" ] ||
    fail "$repository has the backups of an earlier cluster; run 'millrace security init --backup NEW_REPOSITORY', and then the new script with --restore and the repository that has your data"
}

restore() {
  source=$2
  shift 2
  backup_client backup restore "$source" --data $data "$@" ||
    fail "restored nothing; check the repository, and that this script is from the old cluster's security directory"
  chown -R millrace:millrace "${data%/*}"
  if [ -d "$source/restores" ]; then chown -R --reference="$source" "$source/restores"; fi
  echo 'this script has installed the settings and secrets.key, and starts the broker; do not start it yourself'
}

run_doctor() {
  set -- doctor --config $config/broker.properties
  if [ -n "$image" ]; then compose run --rm -T broker "$@"; else runuser -u millrace -- env PATH="$PATH" millrace "$@"; fi
}

# Starts a service. Restarts it only if its files have changed since this script last started it.
start_service() {
  account=$(account_of "$1")
  version=$(for name in $names; do
    case $(service_of "$name"):$name in
      "$1":* | :"$account.service" | :ca.pem | :compose.yaml | :.env) cat "$staging/$name" ;;
    esac
  done | sha256sum)
  if [ "$(cat "$state/started-$1" 2> /dev/null)" = "$version" ]; then action=start; else action=restart; fi
  if [ -z "$image" ]; then
    systemctl enable --quiet "$account"
    systemctl $action "$account"
  elif [ $action = restart ]; then compose up --detach --force-recreate "$1"
  else compose up --detach "$1"; fi
  echo "$version" > "$state/started-$1"
  if [ $action = restart ]; then echo "started $account with its new files"; else echo "$account runs with unchanged files"; fi
}

# Prints the ID of a service's process, or 0 if it is not running.
process_of() {
  if [ -z "$image" ]; then systemctl show --value --property MainPID "$(account_of "$1")"
  else docker inspect --format '{{.State.Pid}}' "$(compose ps --all --quiet "$1")"; fi
}

# Both supervisors report a start as soon as the process exists. Readiness cannot be awaited here, because a broker
# needs the other hosts for it.
check_services() {
  started=$(for service in $services; do echo "$service:$(process_of "$service")"; done)
  sleep 5
  for entry in $started; do
    service=${entry%:*} pid=${entry#*:}
    if [ "$pid" != 0 ] && [ "$pid" = "$(process_of "$service")" ]; then continue; fi
    if [ -n "$image" ]; then compose logs --tail 30 "$service"
    else journalctl --unit "$(account_of "$service")" --since "$start_time" --lines 30 --output cat --no-pager; fi >&2
    fail "$(account_of "$service") does not stay up; fix the cause in its log above, and run this script again"
  done
}

remove_service() {
  [ -f "$state/started-$1" ] || return 0
  if [ -n "$image" ]; then compose rm --stop --force "$1"; else systemctl disable --now "millrace-$1"; fi
  mv --backup=numbered "$config/$1".* $state/replaced/
  rm -f "$units/millrace-$1.service" "$state/started-$1"
  echo "removed millrace-$1"
}

main() {
  identity="broker $node_id ($host) of installation $installation"
  start_time=@$(date +%s)
  cd /
  check_host
  [ $# = 0 ] || check_restore "$@"
  staging=$(mktemp -d /run/millrace-install.XXXXXX)
  trap 'rm -rf "$staging"' EXIT
  stage_files
  create_accounts
  stage_supervisor_files
  names=$(ls -A "$staging")
  check_local_changes
  install_files
  check_new_cluster "$@"
  [ $# = 0 ] || restore "$@"
  echo "$revision" > $state/revision
  echo "$identity" > $state/identity
  run_doctor || fail 'started nothing; fix the failed checks, and run this script again'
  [ -n "$image" ] || systemctl daemon-reload
  for each in broker backup relay; do
    if has_service $each; then start_service $each; else remove_service $each; fi
  done
  check_services
  echo "installed $identity; check it with: millrace cluster health --brokers $broker_count --wait 2m"
}
