# The handwritten part of api/openapi.yaml. openapi_test.go adds paths, errors and schemas.
openapi: 3.1.0
info:
  title: Lattice API
  version: "1"
  description: |
    The HTTP API of a Lattice brain. `ltc` and the dashboard use nothing else, apart from the image registry, which is
    at `/v2/` on the same port and follows the OCI distribution specification.

    ## Authentication

    Send a user's token in the header `Authorization: Bearer TOKEN`. Every operation names the role that it needs, in
    its description and as `x-role`. Admins can do everything except act as a cell. Editors can change apps, tasks,
    schedules, volumes and secrets. Viewers can only read, and see `****` in place of secret values. Editors and viewers
    can be limited to projects; everything in other projects then appears not to exist.

    The brain's certificate is signed by the cluster's CA, unless the brain was given another one.

    ## Names

    Apps, tasks, schedules, secrets, services and log drains belong to a project. Their names are `NAME.PROJECT`, or
    just `NAME` in the project `default`.

    ## Requests and responses

    Request bodies are JSON of at most 1 MiB, or 16 MiB from cells. Unknown fields in a user's request are an error, so
    that a misspelled one isn't ignored. Clients must ignore unknown fields in responses, because newer versions add
    some. A missing field means zero, false or empty, unless its description says otherwise.

    Any request other than a GET is refused with the code `invalid` if it has a query parameter that its operation
    doesn't list. That includes `dry_run`.

    Responses have the brain's protocol number in the header `Lattice-Protocol`. A client may send the number that it was
    written for in the same header, and gets the code `conflict` if the brain no longer supports that.

    ## Streams

    A response of type `application/x-ndjson` is a stream with one JSON value per line, and its schema describes one
    line. After 15 seconds without data, the brain sends an empty line as a heartbeat. If a stream can't continue, for
    example because the app was deleted or the brain is stopping, its last line is an `ErrorBody`. A stream that follows
    or watches something and ends without that line was cut off.

    With `watch=true`, the current value is sent at once and again after every change. Slow clients skip intermediate
    values, but always get the latest one.

    For `text/event-stream`, the schema describes the data of one server-sent event.

    ## Sessions

    A session runs a program in a container, or forwards a connection into it. It uses a WebSocket with binary messages,
    called frames. The first byte of a frame is its channel:

    | channel | direction | content |
    |---|---|---|
    | 0 | to the instance | standard input; an empty frame closes it |
    | 1 | from the instance | standard output; an empty frame closes it |
    | 2 | from the instance | standard error; an empty frame closes it. With a terminal, it is part of channel 1 |
    | 3 | both | a `SessionRequest` in the client's first frame, then `SessionControl` messages; an empty frame is a heartbeat |
    | 4 | from the instance | a `SessionEnd`, in the last frame |

    To open a shell with a terminal, send `{"kind":"shell","tty":true,"term":"xterm-256color","size":{"cols":80,"rows":24}}`
    on channel 3. Later you can send `{"resize":{"cols":100,"rows":30}}` or `{"signal":"INT"}`.

    Problems with the path or the caller are returned as HTTP errors, and all later ones on channel 4. The brain sends
    frames of up to 32 KiB and accepts up to 1 MiB. A client that reads slowly slows down the program, and the program is
    killed when the client disconnects. A session also ends when the caller loses access, when the cell dies or is revoked,
    when the brain stops, and after 24 hours. Browsers can only connect from the brain's own pages.
servers:
  - url: https://{brain}/api/v1
    variables:
      brain:
        default: 127.0.0.1:7443
        description: The address of the brain's API, as `ltc target` shows it.
tags:
  - {name: apps, description: "Long-running apps, their instances, revisions and routes."}
  - {name: tasks, description: "Containers that run once or on a schedule."}
  - {name: images, description: "Builds, the cluster's images, and external registries."}
  - {name: volumes, description: "Persistent volumes and their backups."}
  - {name: secrets, description: "Secrets, and services, which apps see in `VCAP_SERVICES`."}
  - {name: logs, description: "Logs, events and metrics."}
  - {name: users, description: "Users, logins and SSH keys."}
  - {name: cells, description: "The machines that run containers."}
  - {name: cluster, description: "Projects, settings and diagnostics."}
  - {name: cell-protocol, description: "What cells and the brain send each other. It is internal, and may change with any version."}
webhooks:
  taskEnded:
    post:
      tags: [tasks]
      operationId: taskEnded
      summary: Receive a task that has ended
      description: |-
        When a task with a `callback_url` has ended, the brain sends it to that URL. If the response isn't 2xx, the brain
        retries up to 10 times within half an hour. The same task may arrive twice.
      security: []
      requestBody:
        required: true
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/Task'
      responses:
        2XX:
          description: The task was received.
components:
  securitySchemes:
    token:
      type: http
      scheme: bearer
      description: A user's token from `ltc user add`, the admin token, or a session's token from `POST /session`.
    joinToken:
      type: http
      scheme: bearer
      description: A join token from `ltc cell token`. It only allows cells to join.
    cellCertificate:
      type: mutualTLS
      description: The client certificate that a cell gets when it joins. It is only valid for paths with that cell's ID.
