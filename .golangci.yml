# golangci-lint 2.15.0; `make lint` builds and runs it.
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
      - path: (^cmd/|^internal/etcdtest/prepare/|^internal/(dbfile|member)/child\.go$|_test\.go$)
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
    depguard:
      # Which package may import what, one rule for each row of the table in CONTRIBUTING.md. A path with
      # $ at its end is that package alone, without its subfolders. Tests may import more: servers, suites.
      rules:
        backup:
          list-mode: strict
          files: ["${base-path}/backup/**", "!$test"]
          allow:
            - $gostd
            - github.com/requorum/requorum/internal/trust$
            - github.com/requorum/requorum/internal/changes$
            - golang.org/x/sync
            - golang.org/x/sys
            - github.com/requorum/requorum/internal/disk$
            - github.com/requorum/requorum/internal/owner$
            - github.com/requorum/requorum/internal/printed$
            - github.com/requorum/requorum/backup$
            - github.com/requorum/requorum/internal/state$
            - github.com/requorum/requorum/internal/unnamed$
            - github.com/requorum/requorum/internal/seal$
            - github.com/requorum/requorum/internal/trimmed$
            - github.com/requorum/requorum/internal/writeback$
            - github.com/requorum/requorum/storage/repository$
            - github.com/requorum/requorum/storage/catalog$
            - github.com/requorum/requorum/storage$
            - github.com/requorum/requorum/internal/dbfile$
            - github.com/requorum/requorum/internal/cluster$
            - github.com/requorum/requorum/internal/identity$
            - go.etcd.io/etcd/api
            - github.com/requorum/requorum/internal/clock$
            - github.com/requorum/requorum/internal/progress$
        restore:
          list-mode: strict
          files: ["${base-path}/restore/*.go", "!$test"]
          allow:
            - $gostd
            - github.com/requorum/requorum/internal/podstate$
            - github.com/requorum/requorum/internal/files$
            - github.com/requorum/requorum/internal/kube$
            - github.com/requorum/requorum/internal/kubeadm$
            - github.com/requorum/requorum/internal/changes$
            - github.com/requorum/requorum/internal/unnamed$
            - github.com/requorum/requorum/internal/printed$
            - github.com/cespare/xxhash/v2
            - golang.org/x/sync
            - golang.org/x/sys
            - github.com/requorum/requorum/internal/owner$
            - github.com/requorum/requorum/storage/repository$
            - github.com/requorum/requorum/storage/catalog$
            - github.com/requorum/requorum/internal/dbfile$
            - github.com/requorum/requorum/internal/cluster$
            - github.com/requorum/requorum/internal/identity$
            - github.com/requorum/requorum/agents$
            - github.com/requorum/requorum/internal/claim$
            - github.com/requorum/requorum/internal/setting$
            - github.com/requorum/requorum/internal/state$
            - github.com/requorum/requorum/internal/effect$
            - github.com/requorum/requorum/internal/history$
            - go.etcd.io/etcd/api
            - github.com/requorum/requorum/internal/clock$
            - github.com/requorum/requorum/internal/disk$
            - github.com/requorum/requorum/internal/loopback$
            - github.com/requorum/requorum/internal/progress$
        restore-hosts:
          list-mode: strict
          files: ["${base-path}/restore/*/**", "!$test"]
          allow:
            - $gostd
            - github.com/requorum/requorum/internal/podstate$
            - github.com/requorum/requorum/internal/remote$
            - github.com/requorum/requorum/internal/files$
            - github.com/requorum/requorum/internal/kube$
            - github.com/requorum/requorum/internal/kubeadm$
            - github.com/requorum/requorum/internal/etcdflags$
            - github.com/requorum/requorum/internal/printed$
            - golang.org/x/sync
            - golang.org/x/sys
            - github.com/requorum/requorum/restore$
            - github.com/requorum/requorum/internal/setting$
            - github.com/requorum/requorum/internal/cluster$
            - github.com/requorum/requorum/internal/dbfile$
            - go.yaml.in/yaml
            - golang.org/x/crypto/ssh
            - github.com/requorum/requorum/internal/clock$
            - github.com/requorum/requorum/internal/disk$
        storage:
          list-mode: strict
          files: ["${base-path}/storage/*.go", "!$test"]
          allow:
            - $gostd
            - github.com/requorum/requorum/internal/locked$
            - golang.org/x/sync
            - golang.org/x/sys
        stores:
          list-mode: strict
          files:
            - "${base-path}/storage/*/**"
            - "!${base-path}/storage/catalog/**"
            - "!${base-path}/storage/repository/**"
            - "!${base-path}/storage/storagetest/**"
            - "!$test"
          allow:
            - $gostd
            - github.com/requorum/requorum/internal/locked$
            - github.com/requorum/requorum/internal/disk$
            - github.com/requorum/requorum/internal/printed$
            - golang.org/x/sync
            - golang.org/x/sys
            - github.com/requorum/requorum/internal/owner$
            - github.com/requorum/requorum/storage$
            - github.com/requorum/requorum/internal/setting$
            - github.com/requorum/requorum/internal/writeback$
            # A store may wrap another one.
            - github.com/requorum/requorum/storage/file$
            - github.com/requorum/requorum/storage/memory$
            - github.com/requorum/requorum/storage/s3$
            # The SDKs of stores, each used by one of them.
            - github.com/aws/aws-sdk-go-v2
            - github.com/aws/smithy-go
            - github.com/Azure/azure-sdk-for-go
            - cloud.google.com/go
            - google.golang.org/api
            - github.com/pkg/sftp
            - golang.org/x/crypto/ssh
        catalog:
          list-mode: strict
          files: ["${base-path}/storage/catalog/**", "!$test"]
          allow:
            - $gostd
            - github.com/requorum/requorum/internal/printed$
            - golang.org/x/sync
            - golang.org/x/sys
        repository:
          list-mode: strict
          files: ["${base-path}/storage/repository/**", "!$test"]
          allow:
            - $gostd
            - github.com/requorum/requorum/internal/trust$
            - github.com/requorum/requorum/internal/changes$
            - github.com/requorum/requorum/internal/locked$
            - golang.org/x/sync
            - golang.org/x/sys
            - github.com/requorum/requorum/storage$
            - github.com/requorum/requorum/storage/catalog$
            - github.com/requorum/requorum/internal/seal$
            - filippo.io/age
        schedules:
          list-mode: strict
          files: ["${base-path}/schedules/**", "!$test"]
          allow:
            - $gostd
            - golang.org/x/sync
            - golang.org/x/sys
            - github.com/requorum/requorum/storage/catalog$
            - github.com/robfig/cron/v3
            - go.etcd.io/etcd/client/v3
        agents:
          list-mode: strict
          files: ["${base-path}/agents/*.go", "!$test"]
          allow:
            - $gostd
            - github.com/requorum/requorum/internal/printed$
            - golang.org/x/sync
            - golang.org/x/sys
            - github.com/requorum/requorum/storage/catalog$
            - github.com/requorum/requorum/internal/cluster$
            - go.etcd.io/etcd/api
        agents-kinds:
          list-mode: strict
          files: ["${base-path}/agents/*/**", "!${base-path}/agents/agentstest/**", "!$test"]
          allow:
            - $gostd
            - github.com/requorum/requorum/internal/printed$
            - golang.org/x/sync
            - golang.org/x/sys
            - github.com/requorum/requorum/agents$
            - github.com/requorum/requorum/internal/setting$
            - github.com/requorum/requorum/storage/catalog$
            - github.com/requorum/requorum/internal/cluster$
            - go.etcd.io/etcd/api
            - google.golang.org/protobuf/encoding/protowire
            - github.com/requorum/requorum/internal/kube$
        drills:
          list-mode: strict
          files: ["${base-path}/drills/*.go", "!$test"]
          allow:
            - $gostd
            - github.com/requorum/requorum/internal/kubeadm$
            - github.com/requorum/requorum/internal/printed$
            - github.com/requorum/requorum/internal/changes$
            - github.com/requorum/requorum/internal/owner$
            - github.com/requorum/requorum/internal/unnamed$
            - github.com/requorum/requorum/internal/disk$
            - golang.org/x/sync
            - golang.org/x/sys
            - github.com/requorum/requorum/storage/repository$
            - github.com/requorum/requorum/storage/catalog$
            - github.com/requorum/requorum/restore$
            - github.com/requorum/requorum/agents$
            - github.com/requorum/requorum/internal/claim$
            - github.com/requorum/requorum/internal/clock$
            - github.com/requorum/requorum/internal/progress$
            - github.com/requorum/requorum/internal/state$
        drills-etcd:
          list-mode: strict
          files: ["${base-path}/drills/etcd/**", "!$test"]
          allow:
            - $gostd
            - github.com/requorum/requorum/internal/unnamed$
            - github.com/requorum/requorum/internal/progress$
            - github.com/requorum/requorum/internal/state$
            - github.com/requorum/requorum/drills$
            - github.com/requorum/requorum/restore$
            - github.com/requorum/requorum/restore/local$
            - github.com/requorum/requorum/storage/catalog$
            - github.com/requorum/requorum/internal/child$
            - github.com/requorum/requorum/internal/cluster$
            - github.com/requorum/requorum/internal/dbfile$
            - github.com/requorum/requorum/internal/member$
            - go.etcd.io/etcd/api
            - go.etcd.io/etcd/client/v3
            - go.uber.org/zap
            - google.golang.org/grpc
            - github.com/requorum/requorum/internal/changes$
        demo:
          list-mode: strict
          files: ["${base-path}/internal/demo/**", "!$test"]
          allow:
            - $gostd
            - github.com/requorum/requorum/internal/printed$
            - golang.org/x/sync
            - github.com/requorum/requorum/agents$
            - github.com/requorum/requorum/backup$
            - github.com/requorum/requorum/drills$
            - github.com/requorum/requorum/internal/seal$
            - github.com/requorum/requorum/restore$
            - github.com/requorum/requorum/schedules$
            - github.com/requorum/requorum/storage/catalog$
            - go.etcd.io/etcd/api
            - go.etcd.io/etcd/client/v3
            - go.uber.org/zap
            - github.com/requorum/requorum/internal/clock$
        config:
          list-mode: strict
          files: ["${base-path}/internal/config/**", "!$test"]
          allow:
            - $gostd
            - github.com/requorum/requorum/internal/kubeapi$
            - github.com/requorum/requorum/internal/statefulset$
            - github.com/requorum/requorum/internal/files$
            - github.com/requorum/requorum/internal/trust$
            - github.com/requorum/requorum/drills$
            - github.com/requorum/requorum/internal/azure$
            - github.com/requorum/requorum/internal/changes$
            - github.com/requorum/requorum/internal/printed$
            - golang.org/x/sync
            - golang.org/x/sys
            - github.com/requorum/requorum/internal/setting$
            - github.com/requorum/requorum/storage # and its stores
            - github.com/requorum/requorum/agents # and their kinds
            - github.com/requorum/requorum/restore$
            - github.com/requorum/requorum/restore/ssh$
            - github.com/requorum/requorum/internal/seal$
            - github.com/requorum/requorum/schedules$
            - filippo.io/age
            - go.yaml.in/yaml
            - github.com/goccy/go-yaml
            - github.com/requorum/requorum/internal/disk$
            - github.com/requorum/requorum/internal/loopback$
            - github.com/requorum/requorum/internal/cluster$
            - github.com/requorum/requorum/internal/health$
            - github.com/requorum/requorum/internal/identity$
            - github.com/requorum/requorum/internal/kube$
        setting:
          list-mode: strict
          files: ["${base-path}/internal/setting/**", "!$test"]
          allow:
            - $gostd
            - github.com/requorum/requorum/internal/printed$
            - github.com/requorum/requorum/internal/disk$
        child:
          list-mode: strict
          files: ["${base-path}/internal/child/**", "!$test"]
          allow:
            - $gostd
        claim:
          list-mode: strict
          files: ["${base-path}/internal/claim/**", "!$test"]
          allow:
            - $gostd
            - golang.org/x/sys
        owner:
          list-mode: strict
          files: ["${base-path}/internal/owner/**", "!$test"]
          allow:
            - $gostd
        etcdflags:
          list-mode: strict
          files: ["${base-path}/internal/etcdflags/**", "!$test"]
          allow:
            - $gostd
            - go.etcd.io/etcd
            - sigs.k8s.io/yaml$
            - go.uber.org/zap/zapcore$
        printed:
          list-mode: strict
          files: ["${base-path}/internal/printed/**", "!$test"]
          allow:
            - $gostd
        brief:
          list-mode: strict
          files: ["${base-path}/internal/brief/**", "!$test"]
          allow:
            - $gostd
            - github.com/requorum/requorum/agents$
            - github.com/requorum/requorum/restore$
            - github.com/requorum/requorum/storage/catalog$
            - github.com/requorum/requorum/internal/effect$
            - github.com/requorum/requorum/internal/printed$
            - github.com/requorum/requorum/internal/progress$
        census:
          list-mode: strict
          files: ["${base-path}/internal/census/**", "!$test"]
          allow:
            - $gostd
        trimmed:
          list-mode: strict
          files: ["${base-path}/internal/trimmed/**", "!$test"]
          allow:
            - $gostd
        writeback:
          list-mode: strict
          files: ["${base-path}/internal/writeback/**", "!$test"]
          allow:
            - $gostd
            - golang.org/x/sys
        seal:
          list-mode: strict
          files: ["${base-path}/internal/seal/**", "!$test"]
          allow:
            - $gostd
            - golang.org/x/sync
            - golang.org/x/sys
            - filippo.io/age
            - github.com/klauspost/compress
            - golang.org/x/crypto/ssh
        dbfile:
          list-mode: strict
          files: ["${base-path}/internal/dbfile/**", "!$test"]
          allow:
            - $gostd
            - github.com/requorum/requorum/internal/printed$
            - github.com/requorum/requorum/internal/census$
            - github.com/requorum/requorum/internal/trimmed$
            - github.com/requorum/requorum/internal/writeback$
            - golang.org/x/sync
            - golang.org/x/sys
            - go.etcd.io/etcd
            - go.etcd.io/bbolt
            - go.etcd.io/raft
            - go.uber.org/zap
            - google.golang.org/protobuf
            - github.com/coreos/go-semver
            - golang.org/x/crypto/bcrypt
            - github.com/requorum/requorum/internal/child$
            - github.com/requorum/requorum/storage/catalog$
        cluster:
          list-mode: strict
          files: ["${base-path}/internal/cluster/**", "!$test"]
          allow:
            - $gostd
            - github.com/requorum/requorum/internal/printed$
            - golang.org/x/sync
            - golang.org/x/sys
            - go.etcd.io/etcd/client
            - go.etcd.io/etcd/api
            - google.golang.org/grpc
            - google.golang.org/protobuf
            - go.uber.org/zap
            - github.com/requorum/requorum/internal/clock$
        health:
          list-mode: strict
          files: ["${base-path}/internal/health/**", "!$test"]
          allow:
            - $gostd
            - github.com/requorum/requorum/internal/printed$
            - golang.org/x/sync
            - golang.org/x/sys
            - github.com/requorum/requorum/internal/cluster$
            - github.com/requorum/requorum/storage/catalog$
            - github.com/requorum/requorum/internal/problem$
        trust:
          list-mode: strict
          files: ["${base-path}/internal/trust/**", "!$test"]
          allow:
            - $gostd
            - github.com/requorum/requorum/storage$
            - github.com/requorum/requorum/storage/catalog$
            - github.com/requorum/requorum/internal/locked$
            - github.com/requorum/requorum/internal/printed$
            - github.com/requorum/requorum/internal/problem$
            - golang.org/x/sync
        azure:
          list-mode: strict
          files: ["${base-path}/internal/azure/**", "!$test"]
          allow:
            - $gostd
            - github.com/requorum/requorum/storage$
            - github.com/requorum/requorum/internal/disk$
            - github.com/requorum/requorum/internal/printed$
            - github.com/requorum/requorum/internal/setting$
            - github.com/Azure/azure-sdk-for-go
            - golang.org/x/sync
        changes:
          list-mode: strict
          files: ["${base-path}/internal/changes/**", "!$test"]
          allow:
            - $gostd
            - github.com/requorum/requorum/internal/trust$
            - golang.org/x/sync
            - filippo.io/age
            - github.com/requorum/requorum/storage$
            - github.com/requorum/requorum/storage/catalog$
            - github.com/requorum/requorum/internal/seal$
            - github.com/requorum/requorum/internal/locked$
        capture:
          list-mode: strict
          files: ["${base-path}/internal/capture/**", "!$test"]
          allow:
            - $gostd
            - github.com/requorum/requorum/internal/trust$
            - golang.org/x/sync
            - go.etcd.io/etcd/api/v3
            - github.com/requorum/requorum/storage$
            - github.com/requorum/requorum/storage/catalog$
            - github.com/requorum/requorum/storage/repository$
            - github.com/requorum/requorum/internal/changes$
            - github.com/requorum/requorum/internal/claim$
            - github.com/requorum/requorum/internal/clock$
            - github.com/requorum/requorum/internal/cluster$
            - github.com/requorum/requorum/internal/dbfile$
        state:
          list-mode: strict
          files: ["${base-path}/internal/state/**", "!$test"]
          allow:
            - $gostd
            - github.com/requorum/requorum/internal/trust$
            - github.com/requorum/requorum/internal/changes$
            - github.com/requorum/requorum/internal/progress$
            - golang.org/x/sync
            - github.com/requorum/requorum/agents$
            - github.com/requorum/requorum/internal/cluster$
            - github.com/requorum/requorum/internal/dbfile$
            - github.com/requorum/requorum/internal/identity$
            - github.com/requorum/requorum/internal/printed$
            - github.com/requorum/requorum/internal/unnamed$
            - github.com/requorum/requorum/internal/writeback$
            - github.com/requorum/requorum/storage/catalog$
            - github.com/requorum/requorum/storage/repository$
            - github.com/requorum/requorum/internal/kube$
        effect:
          list-mode: strict
          files: ["${base-path}/internal/effect/**", "!$test"]
          allow:
            - $gostd
            - github.com/requorum/requorum/internal/dbfile$
            - github.com/requorum/requorum/internal/history$
            - github.com/requorum/requorum/storage/catalog$
        history:
          list-mode: strict
          files: ["${base-path}/internal/history/**", "!$test"]
          allow:
            - $gostd
            - github.com/requorum/requorum/internal/cluster$
            - github.com/requorum/requorum/internal/dbfile$
            - github.com/requorum/requorum/internal/state$
            - go.etcd.io/etcd/api
        putback:
          list-mode: strict
          files: ["${base-path}/internal/putback/**", "!$test"]
          allow:
            - $gostd
            - github.com/requorum/requorum/internal/printed$
            - github.com/requorum/requorum/internal/outline$
            - golang.org/x/sync
            - github.com/requorum/requorum/internal/identity$
            - github.com/requorum/requorum/internal/saved$
            - github.com/requorum/requorum/storage/catalog$
            - github.com/requorum/requorum/agents$
            - github.com/requorum/requorum/agents/kubernetes$
            - github.com/requorum/requorum/agents/patroni$
            - github.com/requorum/requorum/internal/cluster$
            - github.com/requorum/requorum/internal/dbfile$
            - github.com/requorum/requorum/internal/history$
            - github.com/requorum/requorum/internal/state$
            - go.etcd.io/etcd/api
            - github.com/requorum/requorum/internal/kube$
        podscope:
          list-mode: strict
          files: ["${base-path}/internal/podscope/**", "!$test"]
          allow:
            - $gostd
            - github.com/google/uuid
            - github.com/requorum/requorum/agents$
            - github.com/requorum/requorum/agents/patroni$
            - github.com/requorum/requorum/internal/clock$
            - github.com/requorum/requorum/internal/dbfile$
            - github.com/requorum/requorum/internal/kube$
            - github.com/requorum/requorum/internal/printed$
            - github.com/requorum/requorum/internal/state$
            - go.etcd.io/etcd/api
        prepared:
          list-mode: strict
          files: ["${base-path}/internal/prepared/**", "!$test"]
          allow:
            - $gostd
            - github.com/requorum/requorum/agents$
            - github.com/requorum/requorum/internal/dbfile$
            - github.com/requorum/requorum/internal/podscope$
            - github.com/requorum/requorum/internal/state$
            - github.com/requorum/requorum/restore$
        files:
          list-mode: strict
          files: ["${base-path}/internal/files/**", "!$test"]
          allow:
            - $gostd
            - github.com/requorum/requorum/internal/kube$
            - github.com/requorum/requorum/internal/unnamed$
            - github.com/requorum/requorum/storage/catalog$
        kubeadm:
          list-mode: strict
          files: ["${base-path}/internal/kubeadm/**", "!$test"]
          allow:
            - $gostd
            - github.com/requorum/requorum/agents$
            - github.com/requorum/requorum/internal/dbfile$
            - github.com/requorum/requorum/internal/files$
            - github.com/requorum/requorum/internal/kube$
            - github.com/requorum/requorum/internal/printed$
            - github.com/requorum/requorum/storage/catalog$
            - go.yaml.in/yaml
        putfiles:
          list-mode: strict
          files: ["${base-path}/internal/putfiles/**", "!$test"]
          allow:
            - $gostd
            - github.com/requorum/requorum/agents$
            - github.com/requorum/requorum/internal/dbfile$
            - github.com/requorum/requorum/internal/files$
            - github.com/requorum/requorum/internal/kubeadm$
            - github.com/requorum/requorum/internal/printed$
            - github.com/requorum/requorum/internal/state$
            - github.com/requorum/requorum/restore$
            - github.com/requorum/requorum/storage/catalog$
        kubeapi:
          list-mode: strict
          files: ["${base-path}/internal/kubeapi/**", "!$test"]
          allow:
            - $gostd
            - k8s.io/klog
            - k8s.io/streaming
            - k8s.io/api
            - k8s.io/client-go
            - go.yaml.in/yaml/v2
        podstate:
          list-mode: strict
          files: ["${base-path}/internal/podstate/**", "!$test"]
          allow:
            - $gostd
        remote:
          list-mode: strict
          files: ["${base-path}/internal/remote/**", "!$test"]
          allow:
            - $gostd
            - github.com/requorum/requorum/restore$
            - github.com/requorum/requorum/internal/clock$
            - golang.org/x/sys/unix
            - github.com/klauspost/compress/zstd
        statefulset:
          list-mode: strict
          files: ["${base-path}/internal/statefulset/**", "!$test"]
          allow:
            - $gostd
            - github.com/requorum/requorum/restore$
            - github.com/requorum/requorum/internal/clock$
            - github.com/requorum/requorum/internal/disk$
            - github.com/requorum/requorum/internal/etcdflags$
            - github.com/requorum/requorum/internal/kubeapi$
            - github.com/requorum/requorum/internal/podstate$
            - github.com/requorum/requorum/internal/remote$
        objects:
          list-mode: strict
          files: ["${base-path}/internal/objects/**", "!$test"]
          allow:
            - $gostd
            - github.com/requorum/requorum/internal/dbfile$
            - github.com/requorum/requorum/internal/history$
            - github.com/requorum/requorum/internal/kube$
            - github.com/requorum/requorum/internal/kubeapi$
            - github.com/requorum/requorum/internal/printed$
            - github.com/requorum/requorum/internal/state$
            - github.com/requorum/requorum/storage/catalog$
            - github.com/rogpeppe/go-internal
        undelete:
          list-mode: strict
          files: ["${base-path}/internal/undelete/**", "!$test"]
          allow:
            - $gostd
            - github.com/requorum/requorum/agents$
            - github.com/requorum/requorum/internal/clock$
            - github.com/requorum/requorum/internal/kubeapi$
            - github.com/requorum/requorum/internal/objects$
            - github.com/requorum/requorum/internal/printed$
            - github.com/requorum/requorum/internal/state$
            - github.com/requorum/requorum/storage/catalog$
        saved:
          list-mode: strict
          files: ["${base-path}/internal/saved/**", "!$test"]
          allow:
            - $gostd
            - filippo.io/age
            - github.com/requorum/requorum/storage/file$
            - github.com/requorum/requorum/storage/repository$
            - github.com/requorum/requorum/backup$
            - github.com/requorum/requorum/storage/catalog$
        copies:
          list-mode: strict
          files: ["${base-path}/internal/copies/**", "!$test"]
          allow:
            - $gostd
            - github.com/requorum/requorum/internal/changes$
            - github.com/requorum/requorum/storage/repository$
            - github.com/requorum/requorum/backup$
            - github.com/requorum/requorum/storage/catalog$
        unnamed:
          list-mode: strict
          files: ["${base-path}/internal/unnamed/**", "!$test"]
          allow:
            - $gostd
            - golang.org/x/sys
        identity:
          list-mode: strict
          files: ["${base-path}/internal/identity/**", "!$test"]
          allow:
            - $gostd
            - github.com/requorum/requorum/internal/changes$
            - github.com/requorum/requorum/internal/census$
            - github.com/requorum/requorum/agents$
            - github.com/requorum/requorum/internal/cluster$
            - github.com/requorum/requorum/storage/catalog$
        member:
          list-mode: strict
          files: ["${base-path}/internal/member/**", "!$test"]
          allow:
            - $gostd
            - golang.org/x/sync
            - golang.org/x/sys
            - go.etcd.io/etcd
            - go.uber.org/zap
            - github.com/requorum/requorum/internal/child$
            - github.com/requorum/requorum/internal/clock$
        trial:
          list-mode: strict
          files: ["${base-path}/internal/trial/**", "!$test"]
          allow:
            - $gostd
            - github.com/requorum/requorum/internal/claim$
            - github.com/requorum/requorum/internal/dbfile$
            - github.com/requorum/requorum/internal/member$
        problem:
          list-mode: strict
          files: ["${base-path}/internal/problem/**", "!$test"]
          allow:
            - $gostd
        unproven:
          list-mode: strict
          files: ["${base-path}/internal/unproven/**", "!$test"]
          allow:
            - $gostd
            - github.com/requorum/requorum/agents$
            - github.com/requorum/requorum/internal/health$
            - github.com/requorum/requorum/restore$
            - github.com/requorum/requorum/storage/catalog$
            - github.com/requorum/requorum/storage/repository$
        loopback:
          list-mode: strict
          files: ["${base-path}/internal/loopback/**", "!$test"]
          allow:
            - $gostd
        check:
          list-mode: strict
          files: ["${base-path}/internal/check/**", "!$test"]
          allow:
            - $gostd
            - github.com/requorum/requorum/internal/changes$
            - github.com/requorum/requorum/internal/printed$
            - github.com/requorum/requorum/agents$
            - github.com/requorum/requorum/drills$
            - github.com/requorum/requorum/internal/cluster$
            - github.com/requorum/requorum/internal/health$
            - github.com/requorum/requorum/internal/identity$
            - github.com/requorum/requorum/internal/loopback$
            - github.com/requorum/requorum/internal/problem$
            - github.com/requorum/requorum/internal/unproven$
            - github.com/requorum/requorum/restore$
            - github.com/requorum/requorum/storage/catalog$
            - github.com/requorum/requorum/storage/repository$
            - go.etcd.io/etcd/api
            - github.com/requorum/requorum/internal/clock$
        receivers:
          list-mode: strict
          files: ["${base-path}/internal/receivers/**", "!$test"]
          allow:
            - $gostd
            - github.com/requorum/requorum/internal/config$
            - github.com/requorum/requorum/internal/notify$
            - github.com/requorum/requorum/internal/problem$
        serve:
          list-mode: strict
          files: ["${base-path}/internal/serve/**", "!$test"]
          allow:
            - $gostd
            - github.com/requorum/requorum/internal/changes$
            - github.com/requorum/requorum/internal/capture$
            - github.com/requorum/requorum/internal/copies$
            - github.com/requorum/requorum/agents$
            - github.com/requorum/requorum/backup$
            - github.com/requorum/requorum/drills$
            - github.com/coreos/go-systemd/v22/daemon
            - go.etcd.io/etcd/client/v3
            - go.uber.org/zap
            - golang.org/x/sys/unix
            - github.com/requorum/requorum/internal/check$
            - github.com/requorum/requorum/internal/cluster$
            - github.com/requorum/requorum/internal/config$
            - github.com/requorum/requorum/internal/dbfile$
            - github.com/requorum/requorum/internal/health$
            - github.com/requorum/requorum/internal/identity$
            - github.com/requorum/requorum/internal/metrics$
            - github.com/requorum/requorum/internal/notify$
            - github.com/requorum/requorum/internal/problem$
            - github.com/requorum/requorum/internal/receivers$
            - github.com/requorum/requorum/internal/seal$
            - github.com/requorum/requorum/internal/service$
            - github.com/requorum/requorum/internal/unproven$
            - github.com/requorum/requorum/schedules$
            - github.com/requorum/requorum/storage$
            - github.com/requorum/requorum/storage/catalog$
            - github.com/requorum/requorum/storage/repository$
        setup:
          list-mode: strict
          files: ["${base-path}/internal/setup/**", "!$test"]
          allow:
            - $gostd
            - github.com/requorum/requorum/agents$
            - github.com/requorum/requorum/internal/trust$
            - github.com/requorum/requorum/internal/kube$
            - github.com/requorum/requorum/internal/kubeadm$
            - github.com/requorum/requorum/internal/disk$
            - github.com/requorum/requorum/internal/loopback$
            - github.com/requorum/requorum/internal/setting$
            - github.com/requorum/requorum/internal/printed$
            - github.com/requorum/requorum/agents/patroni$
            - github.com/requorum/requorum/internal/cluster$
            - github.com/requorum/requorum/internal/config$
            - github.com/requorum/requorum/restore$
            - github.com/requorum/requorum/restore/local$
            - github.com/requorum/requorum/restore/ssh$
            - github.com/requorum/requorum/storage$
            - github.com/requorum/requorum/storage/catalog$
            - github.com/requorum/requorum/storage/repository$
        configcheck:
          list-mode: strict
          files: ["${base-path}/internal/configcheck/**", "!$test"]
          allow:
            - $gostd
            - github.com/requorum/requorum/internal/trust$
            - github.com/requorum/requorum/storage/catalog$
            - github.com/requorum/requorum/backup$
            - github.com/requorum/requorum/internal/check$
            - github.com/requorum/requorum/internal/cluster$
            - github.com/requorum/requorum/internal/config$
            - github.com/requorum/requorum/internal/disk$
            - github.com/requorum/requorum/internal/identity$
            - github.com/requorum/requorum/internal/receivers$
            - github.com/requorum/requorum/restore$
            - github.com/requorum/requorum/restore/ssh$
            - github.com/requorum/requorum/storage$
        clock:
          list-mode: strict
          files: ["${base-path}/internal/clock/**", "${base-path}/internal/locked/**", "!$test"]
          allow:
            - $gostd
        disk:
          list-mode: strict
          files: ["${base-path}/internal/disk/**", "!$test"]
          allow:
            - $gostd
            - golang.org/x/sys/unix
        expiry:
          list-mode: strict
          files: ["${base-path}/internal/expiry/**", "!$test"]
          allow:
            - $gostd
            - github.com/requorum/requorum/internal/changes$
            - github.com/requorum/requorum/backup$
        outline:
          list-mode: strict
          files: ["${base-path}/internal/outline/**", "!$test"]
          allow:
            - $gostd
            - github.com/requorum/requorum/internal/printed$
        service:
          list-mode: strict
          files: ["${base-path}/internal/service/**", "!$test"]
          allow:
            - $gostd
            - golang.org/x/sync
            - golang.org/x/sys
            - github.com/requorum/requorum/storage$
            - github.com/requorum/requorum/storage/catalog$
            - github.com/requorum/requorum/storage/repository$
            - github.com/requorum/requorum/schedules$
            - github.com/requorum/requorum/internal/problem$
            - github.com/requorum/requorum/internal/clock$
            - github.com/requorum/requorum/internal/loopback$
        notify:
          list-mode: strict
          files: ["${base-path}/internal/notify/**", "!$test"]
          allow:
            - $gostd
            - golang.org/x/sync
            - golang.org/x/sys
            - github.com/requorum/requorum/storage/catalog$
            - github.com/requorum/requorum/storage/repository$
            - github.com/requorum/requorum/internal/problem$
            - github.com/requorum/requorum/internal/clock$
        metrics:
          list-mode: strict
          files: ["${base-path}/internal/metrics/**", "!$test"]
          allow:
            - $gostd
            - golang.org/x/sync
            - golang.org/x/sys
            - github.com/requorum/requorum/storage/catalog$
            - github.com/requorum/requorum/storage/repository$
            - github.com/requorum/requorum/storage$
            - github.com/requorum/requorum/internal/health$
            - github.com/prometheus
            - github.com/requorum/requorum/internal/problem$
        # What holds everywhere but in whole-system tests, in cmd, and in the packages whose subject is the configuration.
        never:
          list-mode: lax
          files: ["${base-path}/**", "!${base-path}/cmd/**", "!${base-path}/internal/config/**", "!${base-path}/internal/configcheck/**", "!${base-path}/internal/podscope/**", "!${base-path}/internal/putback/**", "!${base-path}/internal/receivers/**", "!${base-path}/internal/serve/**", "!${base-path}/internal/setup/**", "!${base-path}/e2e/**", "!${base-path}/agents/agentstest/**", "!$test"]
          deny:
            - {pkg: github.com/requorum/requorum/cmd, desc: nothing imports a command}
            - {pkg: github.com/requorum/requorum/internal/config, desc: take options instead of the configuration}
            - {pkg: github.com/requorum/requorum/internal/service, desc: only internal/serve and cmd import the serve loop}
            - {pkg: github.com/requorum/requorum/agents/, desc: kinds of agents belong to the configuration; take agents.Agent}
            - {pkg: github.com/spf13/cobra, desc: flags belong to cmd}
        never-servers:
          list-mode: lax
          files: ["${base-path}/**", "!${base-path}/cmd/**", "!${base-path}/e2e/**", "!${base-path}/internal/dbfile/**", "!${base-path}/internal/member/**", "!${base-path}/internal/etcdflags/**", "!$test"]
          deny:
            - {pkg: go.etcd.io/etcd/server, desc: "the etcd server belongs to internal/dbfile, etcdflags and member"}
            - {pkg: go.etcd.io/etcd/etcdutl, desc: etcdutl belongs to internal/dbfile}
            - {pkg: go.etcd.io/bbolt, desc: bbolt belongs to internal/dbfile}
        never-clouds:
          list-mode: lax
          files: ["${base-path}/**", "!${base-path}/storage/*/**", "!${base-path}/internal/azure/**", "!${base-path}/e2e/**", "!$test"]
          deny:
            - {pkg: github.com/aws, desc: cloud SDKs belong to their adapters in storage}
            - {pkg: github.com/Azure, desc: cloud SDKs belong to their adapters in storage}
            - {pkg: cloud.google.com, desc: cloud SDKs belong to their adapters in storage}
        never-prometheus:
          list-mode: lax
          files: ["${base-path}/**", "!${base-path}/internal/metrics/**", "!${base-path}/e2e/**", "!$test"]
          deny:
            - {pkg: github.com/prometheus, desc: prometheus belongs to internal/metrics}
        never-test-code:
          list-mode: lax
          files: ["${base-path}/**", "!${base-path}/internal/etcdtest/**", "!${base-path}/storage/storagetest/**", "!${base-path}/agents/agentstest/**", "!${base-path}/e2e/**", "!$test"]
          deny:
            - {pkg: github.com/requorum/requorum/internal/etcdtest, desc: servers for tests are for tests}
            - {pkg: github.com/requorum/requorum/storage/storagetest, desc: the suite of stores is for tests}
            - {pkg: testing, desc: a test's helper in the product}
