openapi: 3.1.0
info:
  title: Kintsugi console API
  version: "1"
  description: >
    Read-only. A console on loopback needs no login, but checks the Host header. Any other needs the cluster's password,
    with any user name. A field without a value is left out. Later releases may add fields.
security: [{}, {password: []}]
paths:
  /livez:
    get:
      summary: Whether the core is running
      security: []
      responses:
        "200":
          description: OK
          content: {application/json: {schema: {$ref: "#/components/schemas/Probe"}}}
        "503":
          description: Failed, with the reason
          content: {application/json: {schema: {$ref: "#/components/schemas/Probe"}}}
  /readyz:
    get:
      summary: Whether clients should use the node now
      security: []
      responses:
        "200":
          description: OK
          content: {application/json: {schema: {$ref: "#/components/schemas/Probe"}}}
        "503":
          description: Failed, with the reason
          content: {application/json: {schema: {$ref: "#/components/schemas/Probe"}}}
  /syncedz:
    get:
      summary: Whether the node is ready, and its replicas have come to count since its start
      security: []
      responses:
        "200":
          description: OK
          content: {application/json: {schema: {$ref: "#/components/schemas/Probe"}}}
        "503":
          description: Failed, with the reason
          content: {application/json: {schema: {$ref: "#/components/schemas/Probe"}}}
  /metrics:
    get:
      summary: Metrics in the Prometheus text format
      responses:
        "200":
          description: OK
          content: {text/plain: {schema: {type: string}}}
        "401": {$ref: "#/components/responses/Error"}
        "403": {$ref: "#/components/responses/Error"}
  /api/v1/overview:
    get:
      summary: Everything that the console shows, but for the page Daily
      responses:
        "200":
          description: OK
          content: {application/json: {schema: {$ref: "#/components/schemas/Overview"}}}
        "401": {$ref: "#/components/responses/Error"}
        "403": {$ref: "#/components/responses/Error"}
        "503": {$ref: "#/components/responses/Error"}
  /api/v1/daily:
    get:
      summary: Backups, certificates, connected clients and the slowest requests
      responses:
        "200":
          description: OK
          content: {application/json: {schema: {$ref: "#/components/schemas/Daily"}}}
        "401": {$ref: "#/components/responses/Error"}
        "403": {$ref: "#/components/responses/Error"}
        "503": {$ref: "#/components/responses/Error"}
  /api/v1/nodes:
    get:
      summary: The nodes
      responses:
        "200":
          description: OK
          content: {application/json: {schema: {$ref: "#/components/schemas/Nodes"}}}
        "401": {$ref: "#/components/responses/Error"}
        "403": {$ref: "#/components/responses/Error"}
        "503": {$ref: "#/components/responses/Error"}
  /api/v1/spaces:
    get:
      summary: The spaces
      responses:
        "200":
          description: OK
          content: {application/json: {schema: {$ref: "#/components/schemas/Spaces"}}}
        "401": {$ref: "#/components/responses/Error"}
        "403": {$ref: "#/components/responses/Error"}
        "503": {$ref: "#/components/responses/Error"}
  /api/v1/data:
    get:
      summary: The scrub state of each node
      responses:
        "200":
          description: OK
          content: {application/json: {schema: {$ref: "#/components/schemas/Data"}}}
        "401": {$ref: "#/components/responses/Error"}
        "403": {$ref: "#/components/responses/Error"}
        "503": {$ref: "#/components/responses/Error"}
  /api/v1/incidents:
    get:
      summary: Up to 100 of the latest incidents, oldest first
      responses:
        "200":
          description: OK
          content: {application/json: {schema: {$ref: "#/components/schemas/Incidents"}}}
        "401": {$ref: "#/components/responses/Error"}
        "403": {$ref: "#/components/responses/Error"}
        "503": {$ref: "#/components/responses/Error"}
  /api/v1/incidents/{id}:
    get:
      summary: One of the latest incidents
      parameters: [{name: id, in: path, required: true, schema: {type: integer, minimum: 1}, example: 1}]
      responses:
        "200":
          description: OK
          content: {application/json: {schema: {$ref: "#/components/schemas/Incident"}}}
        "401": {$ref: "#/components/responses/Error"}
        "403": {$ref: "#/components/responses/Error"}
        "404": {$ref: "#/components/responses/Error"}
        "503": {$ref: "#/components/responses/Error"}
  /api/v1/spaces/{name}:
    get:
      summary: A space's availability and its latest failovers
      parameters: [{name: name, in: path, required: true, schema: {type: string}, example: default}]
      responses:
        "200":
          description: OK
          content: {application/json: {schema: {$ref: "#/components/schemas/Availability"}}}
        "401": {$ref: "#/components/responses/Error"}
        "403": {$ref: "#/components/responses/Error"}
        "404": {$ref: "#/components/responses/Error"}
        "503": {$ref: "#/components/responses/Error"}
  /api/v1/events:
    get:
      summary: An Overview at least once a second, without `incidents` if they are unchanged
      responses:
        "200":
          description: OK
          content: {text/event-stream: {schema: {type: string}}}
        "401": {$ref: "#/components/responses/Error"}
        "403": {$ref: "#/components/responses/Error"}
        "503": {$ref: "#/components/responses/Error"}
components:
  securitySchemes:
    password: {type: http, scheme: basic}
  responses:
    Error:
      description: Why the request failed
      content: {application/json: {schema: {$ref: "#/components/schemas/Error"}}}
  schemas:
    Error:
      type: object
      required: [error]
      properties:
        error: {type: string}
    Probe:
      type: object
      required: [ok]
      properties:
        ok: {type: boolean}
        reason: {type: string}
        progress: {$ref: "#/components/schemas/Progress"}
    Progress:
      type: object
      required: [unit, done, total]
      properties:
        unit: {type: string, enum: [bytes, entries, chunks]}
        done: {type: integer}
        total: {type: integer}
        seconds_left: {type: integer, description: An estimate}
    Archive:
      type: object
      description: The continuous archive. Absent without a continuous schedule
      required: [lag_seconds, is_failing, is_unverified, spaces]
      properties:
        lag_seconds: {type: integer, description: At most so many seconds of writes are not archived}
        is_failing: {type: boolean}
        is_unverified: {type: boolean, description: The last scheduled replay failed}
        spaces:
          type: array
          items:
            type: object
            required: [name, state, periods]
            properties:
              name: {type: string}
              state: {type: string, enum: [archiving, awaiting base, dropped, ended]}
              periods:
                type: array
                items:
                  type: object
                  required: [from_ms, until_ms]
                  properties:
                    from_ms: {type: integer}
                    until_ms: {type: integer}
    Overview:
      type: object
      required: [cluster, node, time, summary, nodes, spaces, data, load, last_hour, incidents]
      properties:
        cluster: {type: string}
        node: {type: integer, description: The node that answered}
        time: {type: integer, description: Seconds since 1970}
        summary: {$ref: "#/components/schemas/Summary"}
        nodes: {type: array, items: {$ref: "#/components/schemas/Node"}}
        spaces: {type: array, items: {$ref: "#/components/schemas/Space"}}
        data: {type: array, items: {$ref: "#/components/schemas/Scrub"}}
        load: {$ref: "#/components/schemas/Load"}
        last_hour: {type: array, items: {$ref: "#/components/schemas/Load"}, description: By minute}
        archive: {$ref: "#/components/schemas/Archive"}
        incidents: {type: array, items: {$ref: "#/components/schemas/Incident"}}
    Daily:
      type: object
      required: [time, certificates, clients, slowest, unreported]
      properties:
        time: {type: integer, description: Seconds since 1970}
        backups: {$ref: "#/components/schemas/Backups"}
        certificates:
          type: array
          items:
            type: object
            required: [node, is_lacking]
            properties:
              node: {type: integer}
              certificate: {$ref: "#/components/schemas/Certificate"}
              is_lacking: {type: boolean, description: It refuses TLS clients because it cannot load a certificate}
        clients:
          type: array
          items:
            type: object
            required: [user, connections, nodes]
            properties:
              user: {type: string}
              connections: {type: object, additionalProperties: {type: integer}, description: By protocol}
              nodes: {type: array, items: {type: integer}}
        only_user: {type: string, description: The viewer is no administrator and sees only its own connections}
        slowest:
          type: array
          description: Up to 10 of the last hour that took 10 ms or more
          items:
            type: object
            required: [node, request]
            properties:
              node: {type: integer}
              request:
                type: object
                required: [time, protocol, space, ms]
                properties:
                  time: {type: integer}
                  protocol: {type: string, enum: [redis, postgres, s3]}
                  space: {type: string}
                  operation: {type: string, description: The Redis command or the S3 method}
                  ms: {type: number}
        unreported: {type: array, items: {type: integer}, description: The nodes whose details are not known}
    Backups:
      type: object
      description: Times are seconds since 1970
      required: [is_failing]
      properties:
        is_failing: {type: boolean}
        is_fenced: {type: boolean}
        overdue_age_seconds: {type: integer}
        every_seconds: {type: integer, description: Absent without a schedule}
        is_encrypted: {type: boolean}
        next_due: {type: integer}
        last_good: {type: integer}
        last_good_bytes: {type: integer}
        last_verified: {type: integer}
        has_failed_verification: {type: boolean}
        archive: {$ref: "#/components/schemas/Archive"}
    Certificate:
      type: object
      required: [expires, is_due]
      properties:
        expires: {type: string, format: date-time}
        is_due: {type: boolean, description: It expires soon}
        is_required: {type: boolean, description: Plain text is refused}
        names: {type: array, items: {type: string}}
        renews: {type: string, format: date-time}
        authority:
          type: object
          description: Absent unless the certificate is from the cluster's own authority
          required: [fingerprint]
          properties:
            fingerprint: {type: string, description: SHA-256}
            expires: {type: string, format: date-time}
            overlap_until: {type: string, format: date-time, description: Until then the previous authority works}
    Summary:
      type: object
      required: [level, headline, clients, lost, repair, action, steps]
      properties:
        level: {type: string, enum: [healthy, degraded, unavailable]}
        headline: {type: string, description: For people. The wording may change}
        clients: {$ref: "#/components/schemas/Answer"}
        lost: {$ref: "#/components/schemas/Answer"}
        repair: {$ref: "#/components/schemas/Answer"}
        action: {$ref: "#/components/schemas/Answer"}
        steps: {type: array, items: {$ref: "#/components/schemas/Answer"}, description: Most urgent first}
    Answer:
      type: object
      required: [title, detail]
      properties:
        title: {type: string}
        detail: {type: string}
        progress: {type: number, description: From 0 to 1}
        command: {type: string}
    Node:
      type: object
      required: [id, state, address, leads]
      properties:
        id: {type: integer}
        state: {type: string, description: As in `kintsugi status` and `kintsugi node list`}
        address: {type: string, description: Its peer address}
        console: {type: string, description: The URL of its console}
        leads: {type: array, items: {type: string}}
        silence_ms: {type: integer, description: Since its last heartbeat if it is unreachable}
        behind_entries: {type: integer, description: Committed but not applied}
        resources: {$ref: "#/components/schemas/Resources"}
        progress: {$ref: "#/components/schemas/Progress"}
        certificate_expires: {type: string}
        zone: {type: string}
        holds_address: {type: boolean, description: Its host has the floating address}
    Resources:
      type: object
      required: [memory_bytes, memory_limit_bytes]
      properties:
        memory_bytes: {type: integer}
        memory_pinned_bytes: {type: integer}
        memory_limit_bytes: {type: integer}
        disk_free_bytes: {type: integer}
        disk_size_bytes: {type: integer}
        disk_margin_bytes: {type: integer, description: What buckets leave to the log}
        sync_p99_ms: {type: number, description: Since the node started}
    Space:
      type: object
      required: [name, kind, strategy, nodes, bytes, failures_tolerated]
      properties:
        name: {type: string}
        kind: {type: string, enum: [cache, database, files, postgres]}
        strategy: {type: string, enum: [consensus, in-sync, primary-backup]}
        nodes: {type: array, items: {type: integer}}
        leader: {type: integer}
        keys: {type: integer}
        bytes: {type: integer}
        disk_bytes: {type: integer, description: On the disk of a node with a copy}
        max_disk: {type: integer, description: The limit on that}
        failures_tolerated: {type: integer, description: Negative if this node cannot serve it}
        critical_zones: {type: array, items: {type: string}, description: The zones whose loss would stop it}
        standbys:
          type: array
          description: Of a space of kind postgres, those that stream
          items:
            type: object
            required: [node, flush_lag_bytes, replay_lag_bytes]
            properties:
              node: {type: integer}
              flush_lag_bytes: {type: integer}
              replay_lag_bytes: {type: integer}
    Scrub:
      type: object
      required: [id, state]
      properties:
        id: {type: integer}
        state: {type: string, enum: [running, waiting, "off", unknown]}
        interval_seconds: {type: integer}
        pass: {type: integer}
        wanted_pass: {type: integer}
        checked_bytes: {type: integer}
        total_bytes: {type: integer}
        last_pass: {$ref: "#/components/schemas/Pass"}
        oldest_unverified: {type: string, format: date-time}
        oldest_unverified_seconds: {type: integer}
        damaged: {type: integer}
        repaired: {type: integer}
        open: {type: integer}
    Pass:
      type: object
      required: [number, began, ended, bytes]
      properties:
        number: {type: integer}
        began: {type: string, format: date-time}
        ended: {type: string, format: date-time}
        bytes: {type: integer}
    Load:
      type: object
      required: [time, requests_per_second, errors_per_second, p99_ms]
      properties:
        time: {type: integer, description: Seconds since 1970}
        requests_per_second: {type: number}
        errors_per_second: {type: number}
        p99_ms: {type: number, description: On the slowest node}
    Incident:
      type: object
      required: [id, kind, cause, node, planned, count, state, occurred, detected, detection_ms, delay_ms, recovery_rate, groups, bytes_repaired, observer]
      properties:
        id: {type: integer, description: 0 until a majority has recorded it}
        kind: {type: string, enum: [node, network, data]}
        cause: {type: string}
        lost: {type: string, description: The lost writes in words}
        refused_requests: {type: integer}
        node: {type: integer}
        nodes: {type: array, items: {type: integer}, description: The nodes at fault or the ends of a link}
        planned: {type: boolean}
        count: {type: integer}
        state: {type: string, enum: [open, repaired, closed]}
        occurred: {$ref: "#/components/schemas/Interval"}
        detected: {type: string, format: date-time}
        closed: {type: string, format: date-time}
        detection_ms: {type: array, items: {type: number}, description: Bounds of T_r}
        repair_ms: {type: number, description: T_c}
        recovery_ms: {type: array, items: {type: number}, description: Bounds of R if a space was out}
        way_back_ms: {type: number, description: Until the node was in full service}
        delay_ms: {type: object, additionalProperties: {type: number}, description: D by node}
        recovery_rate: {type: object, additionalProperties: {type: [number, "null"]}, description: P_r by age}
        groups: {type: array, items: {$ref: "#/components/schemas/LeaderChange"}}
        bytes_repaired: {type: integer}
        observer: {type: integer}
    Interval:
      type: object
      required: [after, before]
      properties:
        after: {type: string, format: date-time}
        before: {type: string, format: date-time}
    Availability:
      type: object
      required: [space, last_day, last_30_days, failovers]
      properties:
        space: {type: string}
        last_day: {$ref: "#/components/schemas/ServiceTotals"}
        last_30_days: {$ref: "#/components/schemas/ServiceTotals"}
        failovers: {type: array, items: {$ref: "#/components/schemas/Failover"}, description: The latest 20}
    ServiceTotals:
      type: object
      required: [seconds_without_service, seconds_unmeasured, refused_requests, longest_wait_ms]
      properties:
        seconds_without_service: {type: number}
        seconds_unmeasured: {type: number, description: Before the space or this release existed and while all nodes were down}
        refused_requests: {type: integer, description: For lack of service}
        longest_wait_ms: {type: number, description: In an interruption}
    Failover:
      type: object
      required: [time, group, loss]
      properties:
        time: {type: string, format: date-time}
        group: {type: string, description: The space or its shard}
        from: {type: integer, description: Absent if no running node remembered that leader}
        to: {type: integer}
        incident: {type: integer, description: Absent for a planned handover}
        loss: {type: string}
    LeaderChange:
      type: object
      required: [group, from, to, term, writes_lost_max]
      properties:
        group: {type: string}
        from: {type: integer}
        to: {type: integer}
        term: {type: integer}
        writes_lost: {type: integer, description: Absent while unknown}
        writes_lost_max: {type: integer}
        era: {type: integer}
        group_id: {type: integer, description: Tells spaces apart that have had the same name}
        space_dropped: {type: boolean, description: The space was dropped before its loss was counted}
        loss_unknown: {type: boolean, description: An operator has accepted a loss that has no bound}
        quarantine: {type: string}
    Nodes:
      type: object
      required: [nodes]
      properties:
        nodes: {type: array, items: {$ref: "#/components/schemas/Node"}}
    Spaces:
      type: object
      required: [spaces]
      properties:
        spaces: {type: array, items: {$ref: "#/components/schemas/Space"}}
    Data:
      type: object
      required: [data]
      properties:
        data: {type: array, items: {$ref: "#/components/schemas/Scrub"}}
    Incidents:
      type: object
      required: [incidents]
      properties:
        incidents: {type: array, items: {$ref: "#/components/schemas/Incident"}}
