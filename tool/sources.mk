# Included from the top Makefile. These targets format the sources, check them, and write the generated ones.

gofmt    = $$($(GO) env GOROOT)/bin/gofmt $(1) $(wildcard *.go) $(filter-out bin/ build/ dist/,$(wildcard */))
prettier = node $(PRETTIER)/package/bin/prettier.cjs --log-level warn $(1) web/libraries web/types web/static '!web/static/assets/vendor'

NODE_VERSION := 26

.PHONY: need-node
need-node:
	@found=$$(node --version 2>/dev/null); major=$${found%%.*}; \
	if [ -z "$$found" ]; then problem="there's no node on the PATH"; \
	elif [ "$${major#v}" -lt $(NODE_VERSION) ]; then problem="the node on the PATH is $$found"; \
	elif ! command -v npm >/dev/null; then problem="there's no npm on the PATH"; \
	else exit 0; fi; \
	echo "This needs Node.js $(NODE_VERSION) or later, but $$problem. Install it from https://nodejs.org/en/download." >&2; exit 1

.PHONY: fmt
fmt: $(PRETTIER) ## format the Go code with gofmt and the dashboard with Prettier
	@$(call gofmt,-w)
	@$(call prettier,--write)

.PHONY: lint
lint: export GOGC = 400
lint: $(PRETTIER) ## gofmt, Prettier, the dashboard's types, our style rules, go vet and staticcheck
	@$(MAKE) --keep-going lint-gofmt lint-prettier lint-types lint-style lint-vet lint-staticcheck
	@echo "lint has found no problems"

.PHONY: lint-gofmt lint-prettier lint-types lint-style lint-vet lint-staticcheck
lint-gofmt:
	@bad=$$($(call gofmt,-l)) && [ -z "$$bad" ] || { echo "$$bad"; echo "run make fmt"; exit 1; }
lint-prettier: $(PRETTIER)
	@$(call prettier,--check) || { echo "run make fmt"; exit 1; }
lint-types: $(TYPES)
	@mkdir -p build/types
	@node $(TYPES)/node_modules/.bin/openapi-typescript api/openapi.yaml --output build/types/openapi.d.ts \
	  --root-types --root-types-no-schema-prefix --root-types-keep-casing --default-non-nullable=false >/dev/null
	@echo 'export as namespace API;' >>build/types/openapi.d.ts
	@node $(TYPES)/node_modules/typescript-7/bin/tsc --project web/types
lint-style:
	@$(GO) test -count=1 -vet=off -run '^Test(Style|LinesFitOnAScreen)$$' ./test
lint-vet:
	@$(GO) vet ./...
lint-staticcheck:
	@$(GO) tool staticcheck ./...

.PHONY: docs
docs: ## write the reference of the commands, api/openapi.yaml and the list of stored types
	$(GO) test ./api/server -run '^TestOpenAPIIsUpToDate$$' -update
	$(GO) test ./test -run '^TestStoredTypesLoseNoField$$' -update
	@rm -rf build/reference
	$(GO) run . docs --markdown build/reference
	@rm -rf docs/reference/commands && mv build/reference docs/reference/commands

# The bundles are committed, so that building Lattice doesn't need npm.
.PHONY: web-libraries
web-libraries: need-node ## bundle the dashboard's libraries, as web/libraries lists them
	@mkdir -p build/web-libraries && cp web/libraries/* build/web-libraries
	cd build/web-libraries && npm install --silent --ignore-scripts --no-package-lock && \
	  npx esbuild *.js --bundle --minify --format=esm --legal-comments=none --outdir=../../web/static/assets/vendor
	for name in diff htm lucide preact; do \
	  cp build/web-libraries/node_modules/$$name/LICENSE web/static/assets/vendor/$$name-LICENSE || exit; done
	cd build/web-libraries/node_modules && tail -n +1 @codemirror/*/LICENSE @lezer/*/LICENSE @marijn/*/LICENSE \
	  crelt/LICENSE style-mod/LICENSE w3c-keyname/LICENSE >../../../web/static/assets/vendor/codemirror-LICENSE

.PHONY: vulncheck
vulncheck: ## look the dependencies up in Go's vulnerability database (needs internet)
	$(GO) tool govulncheck ./...

.PHONY: pictures
pictures: test-long-deps build ## make the pictures of README and docs
	@mkdir -p docs/pictures
	PICTURES=$(CURDIR)/docs/pictures $(GO) test -count=1 -timeout 40m -tags pictures,nomsgpack -run '^TestPictures' -v ./test/e2e

.PHONY: screenshots
screenshots: test-long-deps build ## take a screenshot of every page of the dashboard, into build/screenshots
	@mkdir -p build/screenshots
	SCREENSHOTS=$(CURDIR)/build/screenshots $(GO) test -count=1 -run '^TestDashboard' -timeout 30m ./test/e2e
