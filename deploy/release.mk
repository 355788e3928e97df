# Included from the top Makefile.

# A release: an archive for each system. The server is for Linux and has the
# installer with it; the client is for all.
CLIENTS := linux-amd64 linux-arm64 darwin-amd64 darwin-arm64 windows-amd64 windows-arm64

.PHONY: dist
dist: build ## build the archives and Debian packages of a release, with checksums, in dist/
	@tool/apt-install zip
	@$(MAKE) $(CLIENTS:%=build/dist/ltc-%) build/lattice_amd64.deb build/lattice_arm64.deb
	@rm -rf dist && mkdir dist && cp deploy/install.sh build/lattice_*.deb dist/
	@cd build/dist && for d in *; do \
	  cp ../../LICENSE ../../THIRD_PARTY_NOTICES $$d/; case $$d in lattice-*) cp ../../deploy/install.sh $$d/;; esac; \
	  case $$d in *windows*) zip -qr ../../dist/$$d.zip $$d;; *) tar -czf ../../dist/$$d.tar.gz --owner=0 --group=0 $$d;; esac || exit 1; done
	@cd dist && sha256sum * >SHA256SUMS && ls -lh

# bin/lattice isn't a prerequisite, because tests may be running it.
build/dist/lattice-linux-amd64: FORCE
	@rm -rf $@ && mkdir -p $@ && cp bin/lattice $@/

$(NFPM):
	@echo "building nfpm"
	@rm -rf $@.new && mkdir -p $@.new
	@GOBIN=$@.new GOGC=400 $(GO) install github.com/goreleaser/nfpm/v2/cmd/nfpm@v$(@:$(CACHE)/nfpm-%=%)
	@mv $@.new/nfpm $@ && rmdir $@.new

# $(call install-manuals,PREFIX) writes the man pages and the shells' completions.
install-manuals = umask 022 && bin/ltc docs --man $(1)/share/man/man1 && for name in ltc lattice; do \
	mkdir -p $(1)/share/bash-completion/completions $(1)/share/zsh/site-functions $(1)/share/fish/vendor_completions.d && \
	bin/$$name completion bash >$(1)/share/bash-completion/completions/$$name && \
	bin/$$name completion zsh >$(1)/share/zsh/site-functions/_$$name && \
	bin/$$name completion fish >$(1)/share/fish/vendor_completions.d/$$name.fish || exit 1; done

build/deb: FORCE
	@rm -rf $@ && $(call install-manuals,$@/usr) && gzip -9n $@/usr/share/man/man1/*

build/lattice_%.deb: build/dist/lattice-linux-% build/deb $(NFPM)
	@ARCH=$* VERSION='$(VERSION)' BINARY=$</lattice $(NFPM) package --config deploy/debian/nfpm.yaml --packager deb --target $@

build/dist/ltc-%: FORCE
	@echo "building ltc for $*"
	@rm -rf $@ && mkdir -p $@
	@set -- $(subst -, ,$*); exe=; [ $$1 != windows ] || exe=.exe; \
	  GOOS=$$1 GOARCH=$$2 $(GO) build -ldflags '$(LDFLAGS)' -o $@/ltc$$exe .

# arm64 is built on amd64, with a cross compiler and Debian's libseccomp for arm64.
# An overlay replaces the programs bundled for this machine.
ARM64 := build/arm64

build/dist/lattice-linux-arm64: $(ARM64)/sysroot FORCE
	@$(MAKE) $(ARM64)/hello.tar $(ARM64)/bundle/programs.txt \
	  GOARCH=arm64 BUNDLE=$(ARM64)/bundle/programs.txt BUNDLE_BIN=$(ARM64)/programs HELLO=$(ARM64)/hello.tar \
	  CC=aarch64-linux-gnu-gcc PKG_CONFIG_SYSROOT_DIR=$(CURDIR)/$< PKG_CONFIG_LIBDIR=$(CURDIR)/$</usr/lib/aarch64-linux-gnu/pkgconfig
	@printf '{"Replace": {"%s": "%s", "%s": "%s", "%s": "%s"}}' >$(ARM64)/overlay.json \
	  $(BUNDLE) $(ARM64)/bundle/programs.txt $(BUNDLE:.txt=.zst) $(ARM64)/bundle/programs.zst $(HELLO) $(ARM64)/hello.tar
	@echo "building lattice for linux-arm64"
	@rm -rf $@ && mkdir -p $@
	@GOARCH=arm64 $(GO) build -tags bundle,nomsgpack -overlay $(ARM64)/overlay.json -ldflags '$(LDFLAGS)' -o $@/lattice .

$(ARM64)/sysroot:
	@tool/apt-install gcc-aarch64-linux-gnu libc6-dev-arm64-cross
	@rm -rf $(ARM64)/apt && mkdir -p $(ARM64)/apt/lists/partial $(ARM64)/apt/cache/archives/partial
	@cd $(ARM64)/apt && apt="apt-get -qq -o APT::Architecture=arm64 -o APT::Architectures=arm64 -o Dir::State::status=/dev/null -o Dir::State::Lists=$$PWD/lists -o Dir::Cache=$$PWD/cache" && \
	  $$apt update && $$apt download libseccomp-dev && dpkg -x libseccomp-dev_*.deb ../sysroot.new
	@rm -rf $(ARM64)/apt && mv $(ARM64)/sysroot.new $@
