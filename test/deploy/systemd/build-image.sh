#!/bin/sh
# Builds deploy/Containerfile in a host, from the current directory. The host's Node.js, npm cache and shell tools take
# the place of the base image, because no registry is reachable.
#
#     sh build-image.sh TAG
set -eu
programs=$(for name in sh env chmod gzip install ln rm tar; do echo /usr/bin/$name; done)
# Native modules link to the other parts of the C library.
# shellcheck disable=SC2086
libraries=$(ldd $programs /usr/local/bin/node | grep -o '/lib[^ ]*'; ls /lib/*/libdl.so.2 /lib/*/librt.so.1 /lib/*/libpthread.so.0)
base=$(mktemp -d -p /var/tmp)
chmod 0755 "$base"
# shellcheck disable=SC2046,SC2086
cp -rL --parents $programs $(echo "$libraries" | sort -u) /usr/local/bin/node /usr/local/etc /usr/local/lib/node_modules/npm ~root/.npm "$base"
cp -P /usr/local/bin/npm "$base/usr/local/bin/"
ln -s usr/bin "$base/bin"
install -D -m 0644 /etc/passwd "$base/etc/passwd"
mkdir -m 1777 "$base/tmp"
tar -C "$base" -c . | docker import --change 'ENV PATH=/usr/local/bin:/usr/bin' - base
rm -rf "$base"
docker build --quiet --network host --file deploy/Containerfile --build-arg BASE_IMAGE=base --tag "$1" .
