services:
  model:
    image: ghcr.io/acme/inference:1
    ports:
      - "11434:11434"
    volumes:
      - models:/root/.models
    deploy:
      resources:
        reservations:
          devices:
            - driver: cdi
              device_ids: ["acme.com/gpu=0"]
              capabilities: [gpu]
volumes:
  models:
