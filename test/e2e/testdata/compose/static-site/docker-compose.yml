services:
  web:
    image: nginx:alpine
    volumes:
      - ./site:/usr/share/nginx/html
      - ./default.conf:/etc/nginx/nginx.conf
    ports:
      - "8081:80"
    read_only: true
    tmpfs:
      - /var/cache/nginx
      - /var/run
