# golangci-lint 2.16.0; `make lint` builds and runs it.
version: "2"

run:
  timeout: 10m
  relative-path-mode: gomod

formatters:
  enable: [gofmt]

issues:
  max-issues-per-linter: 0
  max-same-issues: 0

linters:
  default: standard # errcheck, govet, ineffassign, staticcheck, unused
  enable: [bodyclose, depguard, errorlint, forbidigo, lll, misspell, noctx, revive]
  exclusions:
    generated: strict
    presets: [std-error-handling] # Close of what was read, and the like
    rules:
      # Programs may print and exit; packages return values and errors.
      # So does a child process, whose work starts and ends in one file.
      - path: (^cmd/|^docs/example/|^internal/etcdtest/(prepare|leftout)/|^internal/(dbfile|embedded)/child\.go$|_test\.go$)
        text: use of `(os|log|fmt|slog)\.
        linters: [forbidigo]
      # A command calls one workflow, which lists the stores.
      - path-except: ^cmd/
        text: use of `(history\.)?Load
        linters: [forbidigo]
      # Readers return io.EOF itself and not an error that wraps it: that is their contract.
      - source: (==|!=|case) io\.EOF
        linters: [errorlint]
      # Tests control processes and connections beyond any context.
      - path: (_test\.go$|test/|^e2e/)
        linters: [noctx]
      # A server outlives the call that starts it, and a loopback port is there or not.
      - text: (os/exec\.Command|net\.Listen) must not be called
        linters: [noctx]
      # age deprecates the keys that are not post-quantum. Users have such keys, and Debian 12's age, with which a
      # backup can be opened without requorum, reads no others.
      - text: 'SA1019: filippo\.io/age.* keys are not post-quantum'
        linters: [staticcheck]
      # A wait for a channel whose error somebody else reports.
      - source: ^\s*<-
        linters: [errcheck]
      # Text in a raw string, which begins in the first column, is as long as its format wants it.
      - path: _test\.go$
        linters: [lll]
        source: ^[^\t]
      # Only packages that other code could import need a comment on every name.
      - path: (_test\.go$|^internal/|^cmd/|^e2e/)
        linters: [revive]
  settings:
    depguard:
      # The layers of DESIGN.md. Each rule names a folder or a library, and the files that must not import it.
      rules:
        tests: # only tests import their helpers
          files:
            - $all
            - &no-tests "!$test"
            - &no-helpers "!${base-path}/{e2e,internal/etcdtest,storage/storagetest,agents/agentstest}/**"
          deny:
            - pkg: testing
            - pkg: github.com/requorum/requorum/e2e
            - pkg: github.com/requorum/requorum/internal/etcdtest
            - pkg: github.com/requorum/requorum/storage/storagetest
            - pkg: github.com/requorum/requorum/agents/agentstest
        api:
          files: ["!${base-path}/{cmd,docs}/**", *no-tests, *no-helpers]
          deny: [{pkg: github.com/requorum/requorum$}]
        service:
          files:
            - "${base-path}/{repair,setup,check,cluster,config,drills,restore,backup,schedules,agents,storage,internal}/**"
            - *no-tests
            - *no-helpers
          deny: [{pkg: github.com/requorum/requorum/service}]
        repair:
          files:
            - "${base-path}/{setup,check,cluster,config,drills,restore,backup,schedules,agents,storage,internal}/**"
            - *no-tests
            - *no-helpers
          deny: [{pkg: github.com/requorum/requorum/repair}]
        setup:
          files:
            - "${base-path}/{check,cluster,config,drills,restore,backup,schedules,agents,storage,internal}/**"
            - *no-tests
            - *no-helpers
          deny: [{pkg: github.com/requorum/requorum/setup}]
        check:
          files:
            - "${base-path}/{cluster,config,drills,restore,backup,schedules,agents,storage,internal}/**"
            - *no-tests
            - *no-helpers
          deny: [{pkg: github.com/requorum/requorum/check}]
        cluster:
          files: ["${base-path}/{config,drills,restore,backup,schedules,agents,storage,internal}/**", *no-tests, *no-helpers]
          deny: [{pkg: github.com/requorum/requorum/cluster}]
        config:
          files: ["${base-path}/{drills,restore,backup,schedules,agents,storage,internal}/**", *no-tests, *no-helpers]
          deny: [{pkg: github.com/requorum/requorum/config}]
        drills:
          files: ["${base-path}/{restore,backup,schedules,agents,storage,internal}/**", *no-tests, *no-helpers]
          deny: [{pkg: github.com/requorum/requorum/drills}]
        restore:
          files: ["${base-path}/{backup,schedules,agents,storage,internal}/**", *no-tests, *no-helpers]
          deny: [{pkg: github.com/requorum/requorum/restore}]
        backup:
          files: ["${base-path}/{schedules,agents,storage,internal}/**", *no-tests, *no-helpers]
          deny: [{pkg: github.com/requorum/requorum/backup}]
        schedules:
          files: ["${base-path}/{agents,storage,internal}/**", *no-tests, *no-helpers]
          deny: [{pkg: github.com/requorum/requorum/schedules}]
        backup-apart: # a restore takes its backups through a function
          files: ["${base-path}/restore/*.go", *no-tests]
          deny: [{pkg: github.com/requorum/requorum/backup}]
        catalog: # it does no I/O
          files: ["${base-path}/storage/catalog/*.go", *no-tests]
          deny: [{pkg: os}, {pkg: net}, {pkg: github.com/requorum/requorum/storage$}]
        flags:
          files: ["!${base-path}/cmd/**", *no-tests, *no-helpers]
          deny: [{pkg: github.com/spf13}]
        bbolt: # a damaged page kills the process that opens it
          files: ["!${base-path}/internal/dbfile/**", *no-tests, *no-helpers]
          deny: [{pkg: go.etcd.io/bbolt}, {pkg: go.etcd.io/etcd/etcdutl}]
        etcd-server:
          files: ["!${base-path}/internal/{dbfile,embedded,etcd}/**", *no-tests, *no-helpers]
          deny: [{pkg: go.etcd.io/etcd/server}]
        aws:
          files: ["!${base-path}/storage/s3/**", *no-tests, *no-helpers]
          deny: [{pkg: github.com/aws}]
        azure:
          files: ["!${base-path}/storage/azure/**", *no-tests, *no-helpers]
          deny: [{pkg: github.com/Azure}]
        metrics:
          files: ["!${base-path}/service/**", *no-tests, *no-helpers]
          deny: [{pkg: github.com/prometheus/client_golang}]
        procfs: # that package checks the owner of a process
          files: ["!${base-path}/restore/machine/**", *no-tests, *no-helpers]
          deny: [{pkg: github.com/prometheus/procfs}]
        mail:
          files: ["!${base-path}/internal/notify/**", *no-tests, *no-helpers]
          deny: [{pkg: github.com/wneessen/go-mail}]
        kubernetes:
          files: ["!${base-path}/internal/kubeapi/**", *no-tests, *no-helpers]
          deny: [{pkg: k8s.io}]
        agent-kinds: # all other packages take an agents.Agent
          files:
            - "!${base-path}/{cmd,cluster,config,setup,repair/undelete,restore/datadir}/**"
            - *no-tests
            - *no-helpers
          deny:
            - pkg: github.com/requorum/requorum/agents/patroni
            - pkg: github.com/requorum/requorum/agents/kubernetes
            - pkg: github.com/requorum/requorum/agents/leased
    errcheck:
      exclude-functions:
        # The next read or write of the connection says what is wrong.
        - (net.Conn).SetDeadline
        - (net.Conn).SetReadDeadline
        - (net.Conn).SetWriteDeadline
        - (*net.TCPConn).SetLinger
        - (*net.TCPConn).CloseWrite
        - (hash.Hash).Write # never fails
        - golang.org/x/sys/unix.Munmap
    errorlint:
      errorf-multi: true
    staticcheck:
      checks: [all, -ST1000, -ST1003, -ST1016, -ST1020, -ST1021, -ST1022, -QF*] # the default, without mere suggestions
    forbidigo:
      analyze-types: true
      forbid:
        - pattern: ^os\.Exit$
          msg: return an error; only cmd ends the process
        - pattern: ^log\.(Fatal|Panic|Print)
          msg: return an error, or log with a slog.Logger that was passed in
        - pattern: ^history\.Load(Finder)?$
          msg: call a workflow, which lists the stores once for each phase
        - pattern: ^fmt\.Print
          msg: write to an io.Writer that was passed in
        - pattern: ^slog\.(Debug|Info|Warn|Error|Log|SetDefault)(Context)?$
          pkg: ^log/slog$
          msg: log with a slog.Logger that was passed in
    revive:
      rules:
        - name: exported
          arguments: [disableStutteringCheck]
        - name: package-comments
