services:
  nginx:
    image: nginx:alpine
    ports:
      - "80:80"
    volumes:
      - ./nginx.conf:/etc/nginx/nginx.conf:ro
      - ./html:/usr/share/nginx/html:ro
    depends_on:
      - api
      - blog
  api:
    image: ghcr.io/acme/api:1
  blog:
    image: ghcr.io/acme/app:1
