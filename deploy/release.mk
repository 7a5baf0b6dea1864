# The files of a release, included by the Makefile. They are assembled in STAGE, and written to dist.
# All have the time of the commit and fixed owners and modes, so that a second build gives the same bytes.

ARCHS := amd64 arm64
ARCH   = $(shell $(GO) env GOARCH)
STAGE := bin/release
DIST  := dist/requorum_$(VERSION:v%=%)
# The roots that the image trusts. /etc/ssl/certs would add the private authorities of the machine that builds it.
CERTS := /usr/share/ca-certificates/mozilla/*.crt

SOURCE_DATE_EPOCH ?= $(shell git log -1 --format=%ct 2>/dev/null || date +%s)
CREATED = $(shell date -u -d @$(SOURCE_DATE_EPOCH) +%FT%TZ)
TAR     = tar --format=gnu --sort=name --mtime=$(CREATED) --numeric-owner
AS_ROOT := --owner=0 --group=0 --mode=u=rwX,go=rX,a-s

# In the order of dpkg and rpm: 0~TIME.COMMIT without a tag, 0.1.0~rc1, 0.1.0, and 0.1.0+3.gCOMMIT after the tag.
PACKAGE_VERSION = $(shell echo '$(VERSION)' | sed -E 's/-([0-9]+)-g/+\1.g/; s/-dirty$$/+dirty/; s/-/~/g; \
  /^v[0-9]/!s/^/0~$(shell date -u -d $(CREATED) +%Y%m%d%H%M%S)./; s/^v//')

PROGRAMS := $(ARCHS:%=$(STAGE)/requorum-linux-%)
# In a rule for one architecture: the programs that a restore copies to hosts of the others.
OTHERS    = $(filter-out $<,$(PROGRAMS))

.PHONY: release deb image FORCE
.PRECIOUS: $(STAGE)/requorum-linux-% $(STAGE)/%/usr
.DELETE_ON_ERROR:

release: ## archives, Debian and RPM packages and images for amd64 and arm64 in dist, with checksums
	rm -rf dist
	$(MAKE) --no-print-directory $(foreach kind,tar.gz deb rpm oci.tar,$(ARCHS:%=$(DIST)_%.$(kind)))
	cd dist && export LC_ALL=C && sha256sum requorum_* >SHA256SUMS

deb: ## only dist/requorum_VERSION_ARCH.deb, for this machine or GOARCH
	rm -f dist/requorum_*_$(ARCH).deb
	$(MAKE) --no-print-directory $(DIST)_$(ARCH).deb

image: ## only dist/requorum_VERSION_ARCH.oci.tar, the container image requorum:VERSION
	$(MAKE) --no-print-directory $(DIST)_$(ARCH).oci.tar

dist:
	mkdir -p $@

$(STAGE)/requorum-linux-%: FORCE
	GOOS=linux GOARCH=$* GOAMD64=v1 GOARM64=v8.0 $(BUILD) -o $@ ./cmd/requorum

# The manual, the man page and the completions. README and the pages of docs share a directory, so their links change.
$(STAGE)/share: DOC = $@/doc/requorum
$(STAGE)/share: FORCE
	rm -rf $@
	mkdir -p $(DOC)/{examples,grafana,prometheus} \
	  $@/{man/man1,bash-completion/completions,zsh/vendor-completions,fish/vendor_completions.d}
	cp -r CHANGELOG.md SECURITY.md docs/*.md docs/*/ deploy/iam deploy/compose deploy/requorum.schema.json $(DOC)
	mv $(DOC)/README.md $(DOC)/index.md
	sed 's,](docs/README,](index,g' README.md >$(DOC)/README.md
	sed -i 's,](\.\./README,](../index,g' $(DOC)/*/*.md
	cp LICENSE $(DOC)/copyright
	cp deploy/debian/example.yaml $(DOC)/examples/requorum.yaml
	cp deploy/grafana/requorum.json $(DOC)/grafana
	cp deploy/prometheus/rules.yml $(DOC)/prometheus
	sed -i -E -e 's,\]\((\.\./)?(docs/|deploy/)?,](,g; s,\]\(LICENSE,](copyright,g' \
	  -e 's,\]\(([a-z0-9/]*DESIGN|CONTRIBUTING),](https://github.com/requorum/requorum/blob/$(COMMIT)/\1,g' $(DOC)/*.md
	sed -i -E -e 's,\]\(\.\./\.\./([a-z0-9/]*DESIGN|CONTRIBUTING|deploy/helm),](https://github.com/requorum/requorum/blob/$(COMMIT)/\1,g' \
	  -e 's,\]\(\.\./\.\./(docs/|deploy/)?,](../,g' $(DOC)/*/*.md
	GOOS= GOARCH= $(BUILD) -o $(STAGE)/native ./cmd/requorum
	$(STAGE)/native man | gzip -9n >$@/man/man1/requorum.1.gz
	$(STAGE)/native completion bash >$@/bash-completion/completions/requorum
	$(STAGE)/native completion zsh >$@/zsh/vendor-completions/_requorum
	$(STAGE)/native completion fish >$@/fish/vendor_completions.d/requorum.fish

$(DIST)_%.tar.gz: $(STAGE)/requorum-linux-% $(PROGRAMS) $(STAGE)/share | dist
	rm -rf $(STAGE)/$*/archive
	install -D $< $(STAGE)/$*/archive/requorum
	cp -r $(OTHERS) $(STAGE)/share LICENSE deploy/systemd/* $(STAGE)/$*/archive
	$(TAR) $(AS_ROOT) -c -C $(STAGE)/$* --transform 's/^archive/$(@F:.tar.gz=)/' archive | gzip -n >$@

# What the packages install.
$(STAGE)/%/usr: $(STAGE)/requorum-linux-% $(PROGRAMS) $(STAGE)/share
	rm -rf $@
	install -D $< $@/bin/requorum
	mkdir -p $@/lib/requorum
	$(if $(OTHERS),install -t $@/lib/requorum $(OTHERS))
	install -D -t $@/lib/systemd/system -m 0644 deploy/systemd/*
	cp -r $(STAGE)/share $@
	chmod -R u=rwX,go=rX,a-s $@
	find $@ -exec touch -d $(CREATED) {} +

PACK = USR=$< ARCH=$(*:arm=arm7) VERSION='$(PACKAGE_VERSION)' SOURCE_DATE_EPOCH=$(SOURCE_DATE_EPOCH) \
  $(NFPM) package --config deploy/nfpm.yaml --target $@

$(DIST)_%.deb: $(STAGE)/%/usr $(NFPM) | dist
	$(PACK)

$(DIST)_%.rpm: $(STAGE)/%/usr $(NFPM) | dist
	$(PACK)

# The image has the program and the roots of trust, nothing else. The spool contains whole databases in plain text:
# mount a disk at /var/lib/requorum, never memory. Other users may pass through that directory to a spool of their own,
# as the chart does with kubeadm.
$(DIST)_%.oci.tar: export SOURCE_DATE_EPOC = $(SOURCE_DATE_EPOCH)# as regctl spells it
$(DIST)_%.oci.tar: DIR = $(STAGE)/$*/image
$(DIST)_%.oci.tar: $(STAGE)/requorum-linux-% $(REGCTL) | dist
	$(if $(wildcard $(CERTS)),,$(error no $(CERTS): install Debian's ca-certificates, or set CERTS to a PEM file))
	rm -rf $(DIR)
	mkdir -p $(DIR)/{etc/ssl/certs,var/lib/requorum/spool}
	cp $< $(DIR)/requorum
	export LC_ALL=C; awk 1 $(CERTS) >$(DIR)/etc/ssl/certs/ca-certificates.crt
	$(TAR) $(AS_ROOT) -cf $(DIR)/layer.tar -C $(DIR) --exclude var/lib/requorum etc requorum var
	$(TAR) --owner=65532 --group=65532 --mode=u=rwx,go=x,a-s -rf $(DIR)/layer.tar -C $(DIR) --no-recursion var/lib/requorum
	$(TAR) --owner=65532 --group=65532 --mode=u=rwx,go=,a-s -rf $(DIR)/layer.tar -C $(DIR) var/lib/requorum/spool
	$(REGCTL) image create ocidir://$(DIR)/oci:latest --platform linux/$* --created $(CREATED) \
	  --label org.opencontainers.image.version=$(VERSION) --label org.opencontainers.image.revision=$(COMMIT)
	$(REGCTL) image mod ocidir://$(DIR)/oci:latest --replace --layer-add tar=$(DIR)/layer.tar \
	  --user 65532:65532 --volume-add /var/lib/requorum --expose-add 9379/tcp --config-entrypoint '["/requorum"]' \
	  --env PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin \
	  --config-cmd '["-c", "/etc/requorum/requorum.yaml", "serve", "--log-format", "json"]'
	$(REGCTL) image export --name requorum:$(subst +,_,$(VERSION)) ocidir://$(DIR)/oci:latest $@
