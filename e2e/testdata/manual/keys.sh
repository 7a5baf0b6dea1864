# keys.md and defrag.md: etcd runs, and its data is wrong.
start_etcd 1
put /app/config good
put /app/other good
set_up
enter 'requorum check'
enter 'requorum init'
enter 'requorum config check'
enter 'requorum verify'

placeholders[41822]=$(revision)
etcdctl del /app/config
enter 'requorum backup'
placeholders[ID]=$(shown 'backup b\w{11}' | cut -d ' ' -f 2)
enter 'requorum keep ID'
enter 'requorum log /app/ --prefix --since "24h ago"'
shown 'delete .* /app/config'
enter 'requorum log'
enter 'requorum get /app/config --at 41822'
shown good
enter 'requorum diff 41822 /app/ --prefix'
shown /app/config
enter 'requorum restore-keys /app/ --prefix' etcd
has /app/config good
etcdctl del /app/config
enter 'requorum restore-keys /app/ --prefix --at 41822' etcd
has /app/config good
put /app/other wrong
placeholders[KEY]=/app/other
enter 'requorum restore-keys KEY' etcd
has /app/other good

enter 'requorum backup'
moment=$((EPOCHSECONDS + 1)) # a second in which nothing happens
placeholders[15:10]=$(date -Is -d @$moment)
await eval '((EPOCHSECONDS > moment))'
put /app/config wrong
enter 'requorum backup'
enter 'requorum restore --at 15:10 --replace-healthy etcd' etcd
has /app/config good
enter 'requorum rollback' etcd
has /app/config wrong
enter 'requorum runs'
placeholders[RUN]=$(requorum runs | awk '$3 == "restore" { print $2 }')
enter 'requorum runs acknowledge RUN'
enter 'requorum runs prune'

enter 'requorum defrag --compact --plan'
enter 'requorum defrag --compact' etcd
shown 'is defragmented'
enter 'requorum show --sizes'
shown /app/

enter 'requorum serve' &
await bash -c ': </dev/tcp/127.0.0.1/9379'
