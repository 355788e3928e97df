version: "2.1"
services:
  jellyfin:
    image: lscr.io/linuxserver/jellyfin:latest
    container_name: jellyfin
    environment:
      - PUID=1000
      - PGID=1000
      - TZ=Etc/UTC
    volumes:
      - ./config:/config
      - /srv/media/films:/data/movies:ro
      - /srv/media/music:/data/music
    ports:
      - 8096:8096
      - 7359:7359/udp
    restart: unless-stopped
