services:
  postgres:
    image: postgres:16-alpine
    environment:
      - POSTGRES_PASSWORD=pw
    volumes:
      - ./init:/docker-entrypoint-initdb.d
      - pgdata:/var/lib/postgresql/data
    ports:
      - "5432:5432"
volumes:
  pgdata:
