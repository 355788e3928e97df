# A service that is stopped, or has ended, has no name until it runs again. A paused one keeps its name.
# marks: two-cells
cat >compose.yaml <<'END'
services:
  db: {image: "${IMAGE}", command: serve 80 rows}
  once: {image: "${IMAGE}", command: "true"}
  web: {image: "${IMAGE}"}
END
compose up -d
eventually is exited state once
eventually is '' resolve web once
eventually has . resolve web db
compose pause db
has . resolve web db
compose unpause db
compose stop db
eventually is '' resolve web db "$PROJECT-db-1"
compose start db
eventually is rows inside web 'wget -qO- db'
is "$(inside db 'hostname -i')" resolve web db
