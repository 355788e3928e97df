services:
  keycloak:
    image: quay.io/keycloak/keycloak:25
    command: start-dev --import-realm
    hostname: auth
    environment:
      KC_DB_URL_HOST: postgres
      KC_DB_PASSWORD: password
    configs:
      - source: realm
        target: /opt/keycloak/data/import/realm.json
    ports:
      - "8083:8080"
    depends_on:
      postgres:
        condition: service_healthy
  portal:
    image: ghcr.io/acme/app:1
    environment:
      ISSUER: http://auth:8080
    ports: ["3000"]
  postgres:
    image: postgres:16-alpine
    environment: [POSTGRES_PASSWORD=password]
    healthcheck:
      test: pg_isready
      interval: 1s
configs:
  realm:
    content: |
      {"realm": "acme"}
