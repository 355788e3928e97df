services:
  db:
    image: postgres:16-alpine
    environment: {POSTGRES_PASSWORD: secret}
    healthcheck:
      test: ["CMD-SHELL", "pg_isready -U postgres"]
      interval: 2s
      timeout: 2s
      retries: 15
    volumes: ["pg:/var/lib/postgresql/data"]
  migrate:
    image: ghcr.io/acme/migrate:1
    command: ["SET", "schema", "v2"]
    environment: {DB_HOST: db, DB_PASSWORD: secret}
    depends_on:
      db: {condition: service_healthy}
  app:
    image: ghcr.io/acme/app:1
    environment: {DB_HOST: db, DB_PASSWORD: secret}
    ports: ["3000"]
    depends_on:
      migrate: {condition: service_completed_successfully}
volumes:
  pg:
