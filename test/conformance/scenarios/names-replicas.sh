# A name resolves to every replica, healthy or not, and follows scaling.
# marks: two-cells
cat >compose.yaml <<'END'
services:
  many:
    image: ${IMAGE}
    scale: 3
    healthcheck: {test: test -e /tmp/well, interval: 1s, start_period: 10m, start_interval: 500ms}
  one: {image: "${IMAGE}"}
END
addresses() { for i; do compose exec -T --index "$i" many hostname -i </dev/null; done; }
compose up -d
compose exec -T --index 2 many touch /tmp/well
eventually has '\(healthy' compose ps many
all=$(sorted addresses 1 2 3)
eventually is "$all" resolve one many
eventually is "$all" resolve many many
compose up -d --scale many=1
eventually is "$(addresses 1)" resolve one many
