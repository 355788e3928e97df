services:
  wiki:
    image: lscr.io/linuxserver/wiki:latest
    environment:
      - PUID=1000
      - PGID=1000
    volumes:
      - ./data:/config
    ports:
      - 6875:80
    restart: unless-stopped
