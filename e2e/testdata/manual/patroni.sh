# patroni.md: one real node of Patroni, with PostgreSQL. Neither runs as root.
PATH+=:$(dirname /usr/lib/postgresql/*/bin/pg_ctl | tail -n 1)
export PATRONICTL_CONFIG_FILE=$PWD/patroni.yml PGHOST=127.0.0.1 PGUSER=postgres PAGER=cat PSQL_PAGER=cat
as_user='unshare --map-user=1000 --map-group=1000'
cat >patroni.yml <<END
{scope: main, name: db1, etcd3: {host: "127.0.0.1:2379"},
 restapi: {listen: "127.0.0.1:8008", connect_address: "127.0.0.1:8008"},
 bootstrap: {dcs: {ttl: 20, loop_wait: 1, retry_timeout: 5}, initdb: [no-sync]},
 postgresql: {listen: "127.0.0.1:5432", connect_address: "127.0.0.1:5432", data_dir: $PWD/pg,
  authentication: {superuser: {username: postgres}, replication: {username: replicator}},
  parameters: {unix_socket_directories: "", fsync: "off", shared_buffers: 16MB}}}
END
start_patroni() {
  $as_user patroni patroni.yml >>patroni.log 2>&1 &
  patroni=$!
}
stop_patroni() { kill $patroni && wait $patroni; }
adds_row() { psql -c 'insert into rows default values'; }

start_etcd 1
start_patroni
await psql -c 'create table rows ()'
await has /service/main/leader db1
set_up

lose etcd1
enter 'requorum restore --accept-unverified main' etcd
adds_row

stop_patroni
cp -a pg copy
placeholders[COPY]=$PWD/copy placeholders[pg_ctl]="$as_user pg_ctl"
trap '' HUP # the copy outlives its terminal
enter 'pg_ctl start -D COPY -o "-p 5433 -c archive_mode=off"'
psql -p 5433 -c 'table rows'
$as_user pg_ctl stop -D copy

printf 'main\nYes I am aware\n' | patronictl remove main
enter 'requorum repair' etcd &
repair=$!
await eval 'etcdctl get /service/main/initialize | grep .'
start_patroni
wait $repair
adds_row

lose etcd1
rm -r backups/*
enter 'requorum restore --empty' etcd
adds_row
