#!/bin/sh
# Behaves like the start script of Bitnami's image: it ignores the container's ETCD_DATA_DIR. With several members and
# old data, it first runs etcd on trial, and deletes the data dir if the peers do not accept this member.
export ETCD_DATA_DIR=/bitnami/etcd/data
trial=/dev/shm/trial.log
rejected='"error":"cluster ID mismatch"|permanently removed|request; ID mismatch'

if [ -n "$(ls -A $ETCD_DATA_DIR 2>/dev/null)" ] && [ "${ETCD_INITIAL_CLUSTER#*,}" != "$ETCD_INITIAL_CLUSTER" ]; then
	etcd >$trial 2>&1 &
	until busybox grep -qE "$rejected|established TCP streaming" $trial; do
		kill -0 $! || exit 1
		sleep 0.1
	done
	kill $!
	wait
	if busybox grep -E "$rejected" $trial; then
		rm -r $ETCD_DATA_DIR
		exit 1
	fi
fi
exec etcd
