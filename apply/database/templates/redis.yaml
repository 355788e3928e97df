x-template:
  description: Redis, a key-value store
  tags: [redis, key-value]
  variables:
    PASSWORD: ${password:32}
  credentials:
    uri: redis://default:${PASSWORD}@${HOST}:6379
    password: ${PASSWORD}
  user: default
  url_variable: REDIS_URL
  quota_memory_mb: 256
  program: redis-server
  commands: redis.sh
  extension: .rdb
  local_only: [--bind, 127.0.0.1]
  repositories: [redis]
  # Minor versions change the format of the files: 8.6 can't read what 8.8 has saved.
  major_in_env: ^REDIS_(?:VERSION=|DOWNLOAD_URL=.*[/-])(\d+\.\d+)
  major_in_tag: ^(\d+(?:\.\d+)?)

services:
  server:
    image: redis:8
    # The image has no variable for the password, and an argument would show up in process lists.
    entrypoint:
      - sh
      - -ec
      - echo "requirepass $$REDISCLI_AUTH" >/dev/shm/server.conf; exec docker-entrypoint.sh redis-server /dev/shm/server.conf "$$@"
      - sh
    command: [--appendonly, "yes", --appendfsync, always, --repl-diskless-sync-delay, "0"]
    environment:
      REDISCLI_AUTH: ${PASSWORD}
    volumes: [data:/data]
    expose: [6379]
    restart: always
    stop_grace_period: 1m
    healthcheck:
      # PING fails while the disk is full, although reads still work.
      test: redis-cli info persistence | grep -q ^loading:0
      interval: 5s
      timeout: 30s
    x-lattice:
      pre_snapshot:
        - command: while redis-cli info persistence | grep -q ^rdb_bgsave_in_progress:1; do sleep 1; done; redis-cli -e save

volumes:
  data:
