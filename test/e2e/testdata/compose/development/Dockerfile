FROM ghcr.io/acme/python:3
WORKDIR /code
RUN --mount=type=secret,id=pip_token wc -c </run/secrets/pip_token >/length
COPY app.txt .
CMD ["standin", "web", "-port", "80", "-files", "/code", "-database", "redis:6379"]
