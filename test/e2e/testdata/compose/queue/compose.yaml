name: jobs
x-worker: &worker
  image: ghcr.io/acme/worker:1
  environment: &env
    REDIS_HOST: redis
    REDIS_PORT: "6379"
  depends_on:
    redis:
      condition: service_healthy
services:
  redis:
    image: redis:7-alpine
    healthcheck:
      test: ["CMD", "redis-cli", "ping"]
      interval: 1s
      retries: 20
  api:
    image: ghcr.io/acme/api:1
    environment: *env
    ports: ["8000:8000"]
    depends_on: [redis]
  worker:
    <<: *worker
    deploy:
      replicas: 2
