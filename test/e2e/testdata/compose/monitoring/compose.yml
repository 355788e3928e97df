services:
  prometheus:
    image: prom/prometheus:latest
    command:
      - --config.file=/etc/prometheus/prometheus.yml
    volumes:
      - ./prometheus:/etc/prometheus:ro
      - prometheus:/prometheus
    ports:
      - 127.0.0.1:9090:9090
    restart: unless-stopped
  shop:
    image: ghcr.io/acme/shop:2
    expose:
      - 3000
  grafana:
    image: grafana/grafana:latest
    user: "472"
    environment:
      GF_SECURITY_ADMIN_PASSWORD: admin
    volumes:
      - ./grafana/datasource.yml:/etc/grafana/provisioning/datasources/datasource.yml
      - grafana:/var/lib/grafana
    ports:
      - 3001:3000
    depends_on:
      - prometheus
volumes:
  prometheus: {}
  grafana: {}
