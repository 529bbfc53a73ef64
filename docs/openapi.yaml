# Edit this file when you change a route. api/openapi_test.go compares its paths, methods and permissions with the router.
openapi: 3.1.0
info:
  title: Sluice REST API
  version: '1'
  description: >-
    The routes that Sluice adds to the Kafka Connect REST API. rest-api.md explains authentication and errors. It and the other
    pages named here are in the same folder as this file. Each operation states the permission that it needs in `x-permission`:
    the role `reader`, `operator` or `admin`, or an entry in the `data` or `commands` section of the access rules. Timestamps
    in fields that end in `_ms` are milliseconds since 1970.
servers:
  - {url: 'http://localhost:8083'}
security:
  - basic: []
  - bearer: []
  - certificate: []
  - {}

tags:
  - name: Node
    description: The node that receives the request.
  - name: Cluster
    description: Nodes, leadership and cluster snapshots. See operations.md.
  - name: Connectors
    description: >-
      What Sluice adds to Kafka Connect's view of a connector. To create, change and delete connectors, see first-sink.md.
  - name: Dead letters
    description: Records that a connector could not process. See troubleshooting.md#dead-letters.
  - name: Database sources
    description: Connectors that read a database. Other connectors get status 400. See databases.md.
  - name: Setup
    description: Look at a broker or a database before you create a connector.
  - name: Tables
    description: The Delta tables in the lake.
  - name: Erasure
    description: Erase rows from the lake. See erasure.md.
  - name: SQL
    description: Query the lake. See sql.md and reading-tables.md.
  - name: Dashboards
    description: Dashboards that the cluster stores. See console.md#dashboards.
  - name: Event stores
    description: Commands, events and aggregates. See event-sourcing.md.
  - name: Console
    description: Data for the web console. The structure of these responses is internal to it.

paths:
  /sluice/v1:
    get:
      operationId: getVersion
      tags: [Node]
      summary: Get the version of the node
      description: Identifies the program, the node and its cluster. Requires the reader role.
      x-permission: reader
      responses:
        '200':
          description: The version.
          content:
            application/json:
              schema:
                type: object
                required: [version, commit, connect_version, node, cluster]
                properties:
                  version: {type: string}
                  commit: {type: string}
                  connect_version:
                    type: string
                    description: The Kafka Connect version that the node reports.
                  node: {type: string}
                  cluster:
                    type: string
                    description: The ID of the cluster.
                  silent_storage:
                    type: string
                    description: The address of an object storage service, while it has left a request of the node unanswered for three seconds.
        default: {$ref: '#/components/responses/Error'}

  /sluice/v1/caller:
    get:
      operationId: getCaller
      tags: [Node]
      summary: Get your identity and role
      description: Returns the name and the role of the authenticated caller. Requires the reader role.
      x-permission: reader
      responses:
        '200':
          description: The caller.
          content:
            application/json:
              schema:
                type: object
                required: [name, role, known]
                properties:
                  name: {type: string}
                  role: {type: string}
                  known:
                    type: boolean
                    description: Whether the node authenticates its callers.
        default: {$ref: '#/components/responses/Error'}

  /sluice/v1/doctor:
    get:
      operationId: runDoctor
      tags: [Node]
      summary: Check the node's setup
      description: >-
        Checks the settings, the broker, the lake and the cluster, as `sluice doctor` does. Requires the operator role.
      x-permission: operator
      responses:
        '200':
          description: The result of each check.
          content:
            application/json:
              schema:
                type: array
                items: {type: object}
        default: {$ref: '#/components/responses/Error'}

  /sluice/v1/stats:
    get:
      operationId: getStats
      tags: [Node]
      summary: Get the node's statistics
      description: >-
        Returns internal statistics. Error texts that may contain row values are withheld unless the caller may read all rows.
        Requires the reader role.
      x-permission: reader
      responses:
        '200':
          description: The statistics.
          content:
            application/json:
              schema:
                description: The structure is internal to Sluice.
        default: {$ref: '#/components/responses/Error'}

  /sluice/v1/disk:
    get:
      operationId: getDisk
      tags: [Node]
      summary: Get the disk usage of a local lake
      description: Measures the node's lake if it is a local directory. Requires the reader role.
      x-permission: reader
      responses:
        '200':
          description: The disk usage. The body is empty if the lake is not a local directory.
          content:
            application/json:
              schema:
                type: object
                description: The structure is internal to the console.
        default: {$ref: '#/components/responses/Error'}

  /sluice/v1/cluster:
    get:
      operationId: getCluster
      tags: [Cluster]
      summary: Get the status of the cluster
      description: >-
        Returns the members and the leader as this node knows them, and what each node reports about itself. Requires the reader
        role.
      x-permission: reader
      responses:
        '200':
          description: The status.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Cluster'}
        default: {$ref: '#/components/responses/Error'}

  /sluice/v1/cluster/members:
    get:
      operationId: listMembers
      tags: [Cluster]
      summary: List the nodes
      description: Lists the members of the cluster, with the number of tasks on each. Requires the reader role.
      x-permission: reader
      responses:
        '200':
          description: The nodes.
          content:
            application/json:
              schema:
                type: array
                items: {$ref: '#/components/schemas/Member'}
        default: {$ref: '#/components/responses/Error'}

  /sluice/v1/cluster/members/{member}:
    delete:
      operationId: removeMember
      tags: [Cluster]
      summary: Remove a node
      description: Removes a node from the cluster. Requires the admin role.
      x-permission: admin
      parameters:
        - {$ref: '#/components/parameters/member'}
      responses:
        '204':
          description: The node was removed.
        default: {$ref: '#/components/responses/Error'}

  /sluice/v1/cluster/members/{member}/drain:
    put:
      operationId: drainMember
      tags: [Cluster]
      summary: Drain a node
      description: >-
        Moves the node's tasks to other nodes. The request does not wait for them to move. Requires the admin role.
      x-permission: admin
      parameters:
        - {$ref: '#/components/parameters/member'}
        - name: until
          in: query
          description: Ends the drain when the node next starts.
          schema: {type: string, const: restart}
      responses:
        '202':
          description: The node is draining.
        default: {$ref: '#/components/responses/Error'}
    delete:
      operationId: undrainMember
      tags: [Cluster]
      summary: Undrain a node
      description: Allows a drained node to run tasks again. Requires the admin role.
      x-permission: admin
      parameters:
        - {$ref: '#/components/parameters/member'}
      responses:
        '202':
          description: The node accepts tasks again.
        default: {$ref: '#/components/responses/Error'}

  /sluice/v1/cluster/leader:
    put:
      operationId: transferLeader
      tags: [Cluster]
      summary: Transfer leadership
      description: Hands leadership to the most up-to-date node. Requires the admin role.
      x-permission: admin
      responses:
        '204':
          description: Leadership was transferred.
        default: {$ref: '#/components/responses/Error'}

  /sluice/v1/cluster/leader/{member}:
    put:
      operationId: transferLeaderTo
      tags: [Cluster]
      summary: Transfer leadership to a given node
      description: Hands leadership to the node in the path. Requires the admin role.
      x-permission: admin
      parameters:
        - {$ref: '#/components/parameters/member'}
      responses:
        '204':
          description: Leadership was transferred.
        default: {$ref: '#/components/responses/Error'}

  /sluice/v1/cluster/snapshot:
    get:
      operationId: takeClusterSnapshot
      tags: [Cluster]
      summary: Take a cluster snapshot
      description: Returns the state that the cluster has agreed on, including its connectors. Requires the admin role.
      x-permission: admin
      responses:
        '200':
          description: The snapshot.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/ClusterSnapshot'}
        default: {$ref: '#/components/responses/Error'}
    put:
      operationId: restoreClusterSnapshot
      tags: [Cluster]
      summary: Restore a cluster snapshot
      description: Replaces all connectors with those in a snapshot. Requires the admin role.
      x-permission: admin
      parameters:
        - {$ref: '#/components/parameters/reveal'}
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: '#/components/schemas/ClusterSnapshot'}
      responses:
        '204':
          description: The snapshot was restored.
        default: {$ref: '#/components/responses/Error'}

  /sluice/v1/cluster/adopt/{mirror}:
    post:
      operationId: adoptMirror
      tags: [Cluster]
      summary: Move a mirror into the cluster
      description: >-
        Takes over a mirror from the node's lake, with its connectors and dashboards. After an error, repeat the request to
        continue. See mirror-to-cluster.md. Requires the admin role.
      x-permission: admin
      parameters:
        - {$ref: '#/components/parameters/mirror'}
      requestBody:
        required: false
        content:
          application/json:
            schema:
              type: object
              properties:
                set:
                  type: object
                  additionalProperties:
                    type: object
                    additionalProperties: {type: string}
                  description: Properties to change, by connector name. An empty value removes the property.
      responses:
        '200':
          description: The mirror was adopted.
          content:
            application/json:
              schema:
                type: object
                required: [message, connectors, dashboards, remarks]
                properties:
                  message: {type: string}
                  connectors:
                    type: array
                    items: {type: string}
                  dashboards:
                    type: array
                    items: {type: string}
                  remarks:
                    type: array
                    items: {type: string}
                    description: What the operator still has to do or know.
        default: {$ref: '#/components/responses/Error'}
  /sluice/v1/connector-files:
    get:
      operationId: getConnectorFiles
      tags: [Cluster]
      summary: Get the status of connectors.dir
      description: Returns 404 if the node does not have that setting.
      x-permission: reader
      responses:
        '200':
          description: What the leader has last done with the directory.
          content:
            application/json:
              schema:
                type: object
                required: [state, needs_attention, connectors]
                properties:
                  state: {type: string, enum: [applied, empty, waiting, invalid, unconfirmed, failed]}
                  version: {type: string}
                  detail: {type: string}
                  needs_attention: {type: boolean}
                  connectors:
                    type: object
                    additionalProperties: {type: string}
                    description: The file of each connector that comes from one.
        default: {$ref: '#/components/responses/Error'}
  /sluice/v1/connector-files/confirm:
    post:
      operationId: confirmConnectorFiles
      tags: [Cluster]
      summary: Confirm a version of connectors.dir that removes a mask or an exclusion
      x-permission: operator
      parameters:
        - name: version
          in: query
          required: true
          description: The version that is waiting for a confirmation.
          schema: {type: string}
      responses:
        '202':
          description: The leader will apply the version.
        default: {$ref: '#/components/responses/Error'}
  /sluice/v1/cluster/accept-lake:
    post:
      operationId: acceptLake
      tags: [Cluster]
      summary: Start over in a lake that has no record of this cluster
      description: >-
        Confirms the nodes' lake.url while the cluster's lake is missing. The erasures of the former lake are forgotten.
        Requires the admin role.
      x-permission: admin
      responses:
        '200':
          description: The cluster uses the lake.
          content:
            application/json:
              schema:
                type: object
                required: [message]
                properties:
                  message: {type: string}
        default: {$ref: '#/components/responses/Error'}
  /sluice/v1/cluster/restore:
    post:
      operationId: restoreFromLake
      tags: [Cluster]
      summary: Restore the connectors from the lake
      description: >-
        Adds the connectors and dashboards that an earlier cluster saved in the lake. Existing ones are not changed.
        Requires the admin role.
      x-permission: admin
      parameters:
        - {$ref: '#/components/parameters/reveal'}
        - name: cluster
          in: query
          description: The ID of the earlier cluster. It is only needed if the lake contains several.
          schema: {type: string}
      responses:
        '200':
          description: What was restored.
          content:
            application/json:
              schema:
                type: object
                required: [message, connectors, dashboards, remarks]
                properties:
                  message: {type: string}
                  connectors:
                    type: array
                    items: {type: string}
                  dashboards:
                    type: array
                    items: {type: string}
                  remarks:
                    type: array
                    items: {type: string}
                    description: What the operator still has to do or know.
        default: {$ref: '#/components/responses/Error'}

  /sluice/v1/connectors:
    get:
      operationId: listConnectors
      tags: [Connectors]
      summary: List the connectors
      description: Summarizes the state, health, lag and dead letters of each connector. Requires the reader role.
      x-permission: reader
      responses:
        '200':
          description: The connectors.
          content:
            application/json:
              schema:
                type: array
                items: {$ref: '#/components/schemas/ConnectorOverview'}
        default: {$ref: '#/components/responses/Error'}

  /sluice/v1/connectors/{connector}/tasks:
    get:
      operationId: listTasks
      tags: [Connectors]
      summary: List a connector's tasks
      description: Shows what each task reads or writes, where it runs, and its metrics. Requires the reader role.
      x-permission: reader
      parameters:
        - {$ref: '#/components/parameters/connector'}
      responses:
        '200':
          description: The tasks.
          content:
            application/json:
              schema:
                type: array
                items: {$ref: '#/components/schemas/Task'}
        default: {$ref: '#/components/responses/Error'}

  /sluice/v1/connectors/{connector}/partitions:
    get:
      operationId: listPartitions
      tags: [Connectors]
      summary: Get the progress of each partition
      description: Compares the connector's progress in the lake with the offsets in Kafka. Requires the reader role.
      x-permission: reader
      parameters:
        - {$ref: '#/components/parameters/connector'}
      responses:
        '200':
          description: The partitions.
          content:
            application/json:
              schema:
                type: array
                items: {$ref: '#/components/schemas/Partition'}
        default: {$ref: '#/components/responses/Error'}

  /sluice/v1/connectors/{connector}/health:
    get:
      operationId: getConnectorHealth
      tags: [Connectors]
      summary: Get a connector's health
      description: Returns the worst health of any part of the connector. See monitoring.md#health. Requires the reader role.
      x-permission: reader
      parameters:
        - {$ref: '#/components/parameters/connector'}
        - name: tables
          in: query
          description: Also returns the health of the tables that a source feeds.
          schema: {type: boolean}
      responses:
        '200':
          description: The health.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/ConnectorHealth'}
        default: {$ref: '#/components/responses/Error'}

  /sluice/v1/connectors/{connector}/notices:
    get:
      operationId: listNotices
      tags: [Connectors]
      summary: List a connector's notices
      description: Lists the open notices, each with a suggested fix. Requires the reader role.
      x-permission: reader
      parameters:
        - {$ref: '#/components/parameters/connector'}
        - name: all
          in: query
          description: Includes dismissed notices.
          schema: {type: boolean}
      responses:
        '200':
          description: The notices.
          content:
            application/json:
              schema:
                type: array
                items: {$ref: '#/components/schemas/Notice'}
        default: {$ref: '#/components/responses/Error'}

  /sluice/v1/connectors/{connector}/notices/{kind}/dismiss:
    post:
      operationId: dismissNotices
      tags: [Connectors]
      summary: Dismiss notices
      description: Dismisses the notices of one kind. Requires the operator role.
      x-permission: operator
      parameters:
        - {$ref: '#/components/parameters/connector'}
        - {$ref: '#/components/parameters/kind'}
        - name: table
          in: query
          description: Selects only the notices about this table.
          schema: {type: string}
        - name: subject
          in: query
          description: Selects only the notices with this subject.
          schema: {type: string}
      responses:
        '200':
          description: The dismissed notices.
          content:
            application/json:
              schema:
                type: array
                items: {$ref: '#/components/schemas/Notice'}
        '404':
          description: The connector does not exist, or no notice matches.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Error'}
        default: {$ref: '#/components/responses/Error'}

  /sluice/v1/connectors/{connector}/epoch:
    post:
      operationId: raiseEpoch
      tags: [Connectors]
      summary: Start a new epoch
      description: >-
        Makes all changes that are merged from now on newer than the existing rows. Use it when the log positions of a source
        have started over without notice. Requires the operator role.
      x-permission: operator
      parameters:
        - {$ref: '#/components/parameters/connector'}
        - name: table
          in: query
          description: Limits the change to one silver table.
          schema: {type: string}
        - name: source
          in: query
          description: Limits the change to one source.
          schema: {type: string}
      responses:
        '200':
          description: The new epochs of each table.
          content:
            application/json:
              schema:
                type: array
                items:
                  type: object
                  required: [table, epochs]
                  properties:
                    table: {type: string}
                    epochs:
                      type: object
                      additionalProperties: {type: integer}
                      description: The new epoch of each source.
        default: {$ref: '#/components/responses/Error'}

  /sluice/v1/connectors/{connector}/rebuild:
    post:
      operationId: rebuildConnectorTable
      tags: [Connectors]
      summary: Rebuild one of a connector's tables
      description: >-
        Starts a rebuild with the current configuration. For a dry run or new settings, use `POST /sluice/v1/tables/{table}/rebuild`.
        Requires the operator role.
      x-permission: operator
      parameters:
        - {$ref: '#/components/parameters/connector'}
        - name: table
          in: query
          required: true
          description: The path of the table, such as `silver/orders`.
          schema: {type: string}
      responses:
        '202':
          description: The rebuild was requested.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Message'}
        default: {$ref: '#/components/responses/Error'}

  /sluice/v1/connectors/{connector}/state:
    get:
      operationId: getState
      tags: [Connectors]
      summary: List the table versions that contain only whole transactions
      description: >-
        Returns the newest state of a sink that sets transactions.source. It lists only the tables that the caller may read. See
        how-it-works.md#whole-transactions.
      x-permission: data
      parameters:
        - {$ref: '#/components/parameters/connector'}
        - name: table
          in: query
          description: The path or short name of a table. If it is given, the answer is the newest state that contains all of these tables.
          schema:
            type: array
            items: {type: string}
      responses:
        '200':
          description: The state.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/State'}
        default: {$ref: '#/components/responses/Error'}

  /sluice/v1/connectors/{connector}/activity:
    get:
      operationId: listActivity
      tags: [Connectors]
      summary: List what has happened to a connector
      description: See monitoring.md. The status is 503 while the lake is unavailable.
      x-permission: reader
      parameters:
        - {$ref: '#/components/parameters/connector'}
        - {name: limit, in: query, schema: {type: integer, minimum: 1, default: 200}}
      responses:
        '200':
          description: The newest events first.
          content:
            application/json:
              schema:
                type: object
                required: [events, more]
                properties:
                  more: {type: boolean}
                  events:
                    type: array
                    items:
                      type: object
                      required: [time, kind, level, text, count]
                      properties:
                        time: {type: string, format: date-time}
                        until: {type: string, format: date-time}
                        open: {type: boolean}
                        kind: {type: string}
                        level: {type: string, enum: [info, warning, error]}
                        text: {type: string}
                        by: {type: string}
                        count: {type: integer}
                        tables: {type: array, items: {type: string}}
                        more_tables: {type: integer}
                        changes:
                          type: array
                          items:
                            type: object
                            required: [property, text]
                            properties:
                              property: {type: string}
                              old: {type: string}
                              new: {type: string}
                              text: {type: string}
        default: {$ref: '#/components/responses/Error'}

  /sluice/v1/connectors/{connector}/columns:
    get:
      operationId: listColumns
      tags: [Connectors]
      summary: List what a sink does with each column
      description: Covers silver, the newest records in bronze, and what sources leave out. A source lists its sinks. See hiding.md.
      x-permission: reader
      parameters:
        - {$ref: '#/components/parameters/connector'}
      responses:
        '200':
          description: The columns of all topics.
          content:
            application/json:
              schema:
                type: array
                items:
                  type: object
                  required: [sink, topic, column, bronze, silver]
                  properties:
                    sink: {type: string}
                    topic: {type: string}
                    column: {type: string}
                    bronze: {type: string, enum: [stored, excluded, erased, held, disabled]}
                    silver: {type: string, enum: [shown, masked, excluded, erased, held, disabled]}
                    hidden_members: {type: array, items: {type: string}}
                    shown_in: {type: array, items: {type: string}, description: The tables of other sinks that show what this one hides.}
                    reason: {type: string, description: Why a column that may have hidden values awaits review.}
                    decided_by: {type: string, description: 'The property, if one has decided.'}
        default: {$ref: '#/components/responses/Error'}

  /sluice/v1/connectors/{connector}/sweep:
    post:
      operationId: answerSweep
      tags: [Connectors]
      summary: Confirm or reject a sweep
      description: Decides what happens when a snapshot would delete most rows of a table. Requires the operator role.
      x-permission: operator
      parameters:
        - {$ref: '#/components/parameters/connector'}
        - name: table
          in: query
          required: true
          description: The path of the table, such as `silver/orders`.
          schema: {type: string}
        - name: answer
          in: query
          required: true
          description: '`confirm` deletes the rows, and `reject` keeps them.'
          schema:
            type: string
            enum: [confirm, reject]
        - name: snapshot
          in: query
          description: Identifies the sweep. It can be omitted if only one is waiting.
          schema: {type: string}
      responses:
        '202':
          description: The decision was accepted.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Message'}
        default: {$ref: '#/components/responses/Error'}

  /sluice/v1/connectors/{connector}/offsets/continue:
    post:
      operationId: continueOffsets
      tags: [Connectors]
      summary: Continue on recreated topics
      description: >-
        Lets a stopped sink keep its tables and continue at the start of each topic that was recreated. See operations.md.
        Requires the operator role.
      x-permission: operator
      parameters:
        - {$ref: '#/components/parameters/connector'}
      responses:
        '200':
          description: The result.
          content:
            application/json:
              schema:
                type: object
                required: [message, continued, missing]
                properties:
                  message: {type: string}
                  continued:
                    type: array
                    items: {type: string}
                    description: The topics that were recreated.
                  missing:
                    type: array
                    items: {type: string}
                    description: The topics that the broker does not have.
        '409':
          description: Not all nodes have been upgraded yet.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Error'}
        default: {$ref: '#/components/responses/Error'}

  /sluice/v1/connectors/{connector}/letters:
    get:
      operationId: listDeadLetters
      tags: [Dead letters]
      summary: List dead letters
      description: >-
        Groups the selected dead letters by reason. Reasons are withheld from callers who may not read the rows. Requires the
        reader role.
      x-permission: reader
      parameters:
        - {$ref: '#/components/parameters/connector'}
        - {$ref: '#/components/parameters/letterState'}
        - {$ref: '#/components/parameters/letterTopic'}
        - {$ref: '#/components/parameters/letterRecord'}
        - name: limit
          in: query
          description: The maximum number of records to list for each reason.
          schema: {type: integer, minimum: 0, maximum: 10000, default: 5}
      responses:
        '200':
          description: The dead letters.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/DeadLetters'}
        default: {$ref: '#/components/responses/Error'}

  /sluice/v1/connectors/{connector}/letters/dismiss:
    post:
      operationId: dismissDeadLetters
      tags: [Dead letters]
      summary: Dismiss dead letters
      description: Dismisses the selected dead letters. Unknown parameters are rejected. Requires the operator role.
      x-permission: operator
      parameters:
        - {$ref: '#/components/parameters/connector'}
        - {$ref: '#/components/parameters/letterState'}
        - {$ref: '#/components/parameters/letterTopic'}
        - {$ref: '#/components/parameters/letterRecord'}
        - name: count
          in: query
          description: Rejects the request unless exactly this many of the selected dead letters are open.
          schema: {type: integer, format: int64}
      responses:
        '200':
          description: The result.
          content:
            application/json:
              schema:
                type: object
                required: [dismissed]
                properties:
                  dismissed:
                    type: integer
                    format: int64
                    description: The number of selected dead letters that were open.
        default: {$ref: '#/components/responses/Error'}

  /sluice/v1/connectors/{connector}/letters/retry:
    post:
      operationId: retryDeadLetters
      tags: [Dead letters]
      summary: Retry dead letters
      description: >-
        Starts a retry of the selected dead letters, and waits a few seconds for it to finish. Requires the operator role.
      x-permission: operator
      parameters:
        - {$ref: '#/components/parameters/connector'}
        - {$ref: '#/components/parameters/letterState'}
        - {$ref: '#/components/parameters/letterTopic'}
        - {$ref: '#/components/parameters/letterRecord'}
        - name: id
          in: query
          description: Waits for this retry instead of starting a new one.
          schema: {type: string}
      responses:
        '200':
          description: The retry has finished.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Retry'}
        '202':
          description: The retry is still running. Repeat the request with `id` to keep waiting.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Retry'}
        default: {$ref: '#/components/responses/Error'}

  /sluice/v1/connectors/{connector}/source:
    get:
      operationId: getSourceStatus
      tags: [Database sources]
      summary: Get the status of a source
      description: Asks the running task for its phase, log position and lag. Requires the reader role.
      x-permission: reader
      parameters:
        - {$ref: '#/components/parameters/connector'}
      responses:
        '200':
          description: The status.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/SourceStatus'}
        default: {$ref: '#/components/responses/Error'}

  /sluice/v1/connectors/{connector}/source/check:
    post:
      operationId: checkSource
      tags: [Database sources]
      summary: Check the prerequisites of a source
      description: Reports what is missing in the database and in Kafka. Requires the operator role.
      x-permission: operator
      parameters:
        - {$ref: '#/components/parameters/connector'}
      responses:
        '200':
          description: The findings.
          content:
            application/json:
              schema:
                type: array
                items: {$ref: '#/components/schemas/Finding'}
        default: {$ref: '#/components/responses/Error'}

  /sluice/v1/connectors/{connector}/source/tables:
    get:
      operationId: listSourceTables
      tags: [Database sources]
      summary: List the tables that a source could read
      description: >-
        Lists the tables of the database, including those that the include and exclude lists leave out. Requires the operator
        role.
      x-permission: operator
      parameters:
        - {$ref: '#/components/parameters/connector'}
      responses:
        '200':
          description: The tables.
          content:
            application/json:
              schema:
                type: array
                items: {$ref: '#/components/schemas/DatabaseTable'}
        default: {$ref: '#/components/responses/Error'}

  /sluice/v1/connectors/{connector}/source/snapshot:
    post:
      operationId: snapshotSource
      tags: [Database sources]
      summary: Copy tables again
      description: >-
        Starts a new snapshot of some tables while the connector runs. See troubleshooting.md. Requires the operator role.
      x-permission: operator
      parameters:
        - {$ref: '#/components/parameters/connector'}
        - name: table
          in: query
          description: The tables to copy, each as `SCHEMA.TABLE`. Without any, a sink behind Debezium takes all that are due.
          schema:
            type: array
            items: {type: string}
      responses:
        '202':
          description: The snapshot was requested.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Message'}
        default: {$ref: '#/components/responses/Error'}

  /sluice/v1/connectors/{connector}/source/verify:
    post:
      operationId: startVerification
      tags: [Database sources]
      summary: Compare silver with the database
      description: >-
        Starts a comparison that finds the keys whose rows differ. See troubleshooting.md. Requires the operator role.
      x-permission: operator
      parameters:
        - {$ref: '#/components/parameters/connector'}
        - name: table
          in: query
          description: Limits the comparison to these tables, each as `SCHEMA.TABLE`.
          schema:
            type: array
            items: {type: string}
      responses:
        '202':
          description: The comparison has started.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Comparison'}
        default: {$ref: '#/components/responses/Error'}

  /sluice/v1/connectors/{connector}/source/verify/{id}:
    get:
      operationId: getVerification
      tags: [Database sources]
      summary: Get the result of a comparison
      description: Returns the results so far. Poll it until the comparison is done. Requires the operator role.
      x-permission: operator
      parameters:
        - {$ref: '#/components/parameters/connector'}
        - name: id
          in: path
          required: true
          description: The ID of the comparison.
          schema: {type: string}
      responses:
        '200':
          description: The comparison.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Comparison'}
        default: {$ref: '#/components/responses/Error'}

  /sluice/v1/connectors/{connector}/source/views:
    get:
      operationId: planSourceViews
      tags: [Database sources]
      summary: Plan gold tables for the database's views
      description: >-
        Returns a connector configuration for each view, in the order in which they can be created. It creates nothing. See
        gold.md#keep-postgresql-views-as-gold-tables. Requires the operator role.
      x-permission: operator
      parameters:
        - {$ref: '#/components/parameters/connector'}
        - name: prefix
          in: query
          description: A prefix for the names of the gold tables.
          schema: {type: string}
      responses:
        '200':
          description: The plans.
          content:
            application/json:
              schema:
                type: array
                items: {$ref: '#/components/schemas/ViewPlan'}
        default: {$ref: '#/components/responses/Error'}

  /sluice/v1/topics:
    get:
      operationId: listTopics
      tags: [Setup]
      summary: List the broker's topics
      description: Lists the Kafka topics, sorted by name. Requires the operator role.
      x-permission: operator
      responses:
        '200':
          description: The topics.
          content:
            application/json:
              schema:
                type: array
                items:
                  type: object
                  required: [name, partitions]
                  properties:
                    name: {type: string}
                    partitions: {type: integer}
        default: {$ref: '#/components/responses/Error'}

  /sluice/v1/topics/{topic}/sample:
    post:
      operationId: sampleTopic
      tags: [Setup]
      summary: Sample a topic
      description: >-
        Reads a record and shows the table that a sink would make of it. The caller must also be allowed to read the rows of
        `bronze/TOPIC`. Requires the operator role.
      x-permission: operator
      parameters:
        - {$ref: '#/components/parameters/topic'}
      requestBody:
        description: The configuration of a sink. It needs neither a name nor topics.
        required: true
        content:
          application/json:
            schema: {$ref: '#/components/schemas/Config'}
      responses:
        '200':
          description: The sample.
          content:
            application/json:
              schema:
                type: object
                description: The record and the table. The structure is internal to the console.
        default: {$ref: '#/components/responses/Error'}

  /sluice/v1/database/config:
    post:
      operationId: configFromURL
      tags: [Setup]
      summary: Turn a database URL into a configuration
      description: >-
        Returns the configuration of a source without contacting the database. See databases.md#database-urls. Requires the operator role.
      x-permission: operator
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              required: [url]
              properties:
                url: {type: string}
      responses:
        '200':
          description: The configuration.
          content:
            application/json:
              schema:
                type: object
                required: [config, remarks]
                properties:
                  config: {$ref: '#/components/schemas/Config'}
                  remarks:
                    type: array
                    items: {type: string}
                    description: Remarks on the parts of the URL that are ignored.
        default: {$ref: '#/components/responses/Error'}

  /sluice/v1/database/sink:
    post:
      operationId: sinkOfSource
      tags: [Setup]
      summary: Get the configuration of a source's sink
      description: Returns the sink that the console and a mirror create. Requires the operator role.
      x-permission: operator
      requestBody:
        description: The configuration of a source.
        required: true
        content:
          application/json:
            schema: {$ref: '#/components/schemas/Config'}
      responses:
        '200':
          description: The configuration of the sink.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Config'}
        default: {$ref: '#/components/responses/Error'}

  /sluice/v1/database/check:
    post:
      operationId: checkDatabase
      tags: [Setup]
      summary: Check the prerequisites of a new source
      description: Reports what is missing in the database and in Kafka. Requires the operator role.
      x-permission: operator
      requestBody:
        description: The configuration of a source. It needs no name.
        required: true
        content:
          application/json:
            schema: {$ref: '#/components/schemas/Config'}
      responses:
        '200':
          description: The findings.
          content:
            application/json:
              schema:
                type: array
                items: {$ref: '#/components/schemas/Finding'}
        default: {$ref: '#/components/responses/Error'}

  /sluice/v1/database/tables:
    post:
      operationId: listDatabaseTables
      tags: [Setup]
      summary: List the tables that a new source would read
      description: Connects to the database and lists the tables that the configuration selects. Requires the operator role.
      x-permission: operator
      requestBody:
        description: The configuration of a source. It needs no name.
        required: true
        content:
          application/json:
            schema: {$ref: '#/components/schemas/Config'}
      responses:
        '200':
          description: The tables.
          content:
            application/json:
              schema:
                type: array
                items: {$ref: '#/components/schemas/DatabaseTable'}
        default: {$ref: '#/components/responses/Error'}

  /sluice/v1/documents:
    post:
      operationId: parseDocuments
      tags: [Setup]
      summary: Parse a connector file
      description: >-
        Returns the connectors that the text of a configuration file declares. It creates nothing, and refuses a property that is set
        twice. Requires the reader role.
      x-permission: reader
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              required: [text]
              properties:
                text: {type: string}
      responses:
        '200':
          description: The connectors.
          content:
            application/json:
              schema:
                type: array
                items:
                  type: object
                  required: [name, config]
                  properties:
                    name:
                      type: string
                      description: Empty if the text gives no name.
                    config: {$ref: '#/components/schemas/Config'}
                    initial_state: {type: string}
        default: {$ref: '#/components/responses/Error'}

  /sluice/v1/tables:
    get:
      operationId: listTables
      tags: [Tables]
      summary: List the tables
      description: Lists the tables in the connectors' lakes, with their size and health. Requires the reader role.
      x-permission: reader
      parameters:
        - name: abandoned
          in: query
          description: Also searches the lakes for tables that existing connectors no longer write, such as those of removed topics.
          schema: {type: boolean, default: false}
        - name: connector
          in: query
          description: Lists only the tables of this connector, which is much faster in a large cluster.
          schema: {type: string}
        - name: suffix
          in: query
          description: Lists only the tables whose paths end with this text, in any case.
          schema: {type: string}
      responses:
        '200':
          description: The tables.
          content:
            application/json:
              schema:
                type: array
                items: {$ref: '#/components/schemas/Table'}
        default: {$ref: '#/components/responses/Error'}

  /sluice/v1/tables/{table}:
    get:
      operationId: getTable
      tags: [Tables]
      summary: Describe a table
      description: >-
        Describes a table from its Delta log, including its recent commits and the progress of a rebuild. Requires the reader
        role.
      x-permission: reader
      parameters:
        - {$ref: '#/components/parameters/table'}
        - {$ref: '#/components/parameters/lake'}
        - name: optional
          in: query
          description: Responds with status 200 and an empty body, instead of 404, if the table does not exist.
          schema: {type: boolean}
      responses:
        '200':
          description: The table.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/TableDetails'}
        default: {$ref: '#/components/responses/Error'}
    delete:
      operationId: dropTable
      tags: [Tables]
      summary: Drop a table
      description: >-
        Deletes a table with all its versions, and keeps other tables below its directory. Responds with status 409 if a
        connector writes or reads the table. Repeat a request that was interrupted. Requires the admin role.
      x-permission: admin
      parameters:
        - {$ref: '#/components/parameters/table'}
        - {$ref: '#/components/parameters/lake'}
        - name: table_id
          in: query
          description: Refuses the request unless the table has this ID.
          schema: {type: string}
        - name: dry_run
          in: query
          description: Makes the checks, and deletes nothing.
          schema: {type: boolean}
      responses:
        '200':
          description: What was deleted, or would be.
          content:
            application/json:
              schema:
                type: object
                required: [table, objects, bytes]
                properties:
                  table: {type: string}
                  id: {type: string}
                  kind: {type: string}
                  objects: {type: integer}
                  bytes: {type: integer}
                  kept:
                    type: array
                    description: The other tables below the table's directory.
                    items: {type: string}
        default: {$ref: '#/components/responses/Error'}

  /sluice/v1/tables/{table}/completeness:
    get:
      operationId: getCompleteness
      tags: [Tables]
      summary: Check whether a table is complete as of a time
      description: >-
        Responds at once. To wait as `sluice table wait` does, repeat the request for the same time until `complete` is true or
        there is a `problem`. After a response with `blocked`, take a new time when the first one without it arrives. Requires the reader role.
      x-permission: reader
      parameters:
        - {$ref: '#/components/parameters/table'}
        - {$ref: '#/components/parameters/lake'}
        - name: until
          in: query
          description: The time, such as `2026-01-31T00:00:00Z`. The default is when the node receives the request.
          schema: {type: string}
        - name: age_ms
          in: query
          description: Is subtracted from the time. Pass how long you have been waiting, so that no clocks need to agree.
          schema: {type: integer, format: int64}
        - name: version
          in: query
          description: The `version` of an earlier response, for which the consistent states and the catalog are then checked.
          schema: {type: integer, format: int64}
        - name: check
          in: query
          description: Whether the health of the table must also be ok.
          schema: {type: boolean}
      responses:
        '200':
          description: How far the table is.
          content:
            application/json:
              schema:
                type: object
                required: [table, connector, complete, complete_as_of_ms, version, open_letters]
                properties:
                  table: {type: string}
                  connector: {type: string}
                  complete:
                    type: boolean
                    description: Whether the table is complete as of the time, also in the consistent states and the catalog.
                  waiting_for: {type: string, description: What is missing.}
                  problem: {type: string, description: Why waiting is useless.}
                  blocked: {type: boolean, description: 'Whether the wait is for the end of a notice, or with `check` for the health.'}
                  complete_as_of_ms: {$ref: '#/components/schemas/CompleteAsOf'}
                  version:
                    type: [integer, 'null']
                    format: int64
                    description: A version that is complete as of the time, or null if there is none yet. A table that has had no rows is complete without one.
                  open_letters: {type: integer, format: int64, description: The number of the connector's open dead letters.}
        default: {$ref: '#/components/responses/Error'}

  /sluice/v1/tables/{table}/why:
    get:
      operationId: explainRow
      tags: [Tables]
      summary: Explain what happened to a row
      description: >-
        Reads the change events of one row from bronze to explain its state in the table. Requires no role, but the caller must
        be allowed to read each table involved.
      x-permission: data
      parameters:
        - {$ref: '#/components/parameters/table'}
        - name: key
          in: query
          description: '`COLUMN=VALUE`, once for each key column, as in `?key=id%3D7`.'
          schema:
            type: array
            items: {type: string}
        - name: at
          in: query
          description: A time or an event at which to explain the row.
          schema: {type: string}
      responses:
        '200':
          description: The explanation.
          content:
            application/json:
              schema:
                type: object
                description: The history of the row.
        default: {$ref: '#/components/responses/Error'}

  /sluice/v1/tables/{table}/rebuild:
    post:
      operationId: rebuildTable
      tags: [Tables]
      summary: Rebuild a table
      description: >-
        Stores any new settings for this table or its topics, and requests a rebuild. Unknown parameters and fields are rejected. See
        rebuilds.md. Requires the operator role.
      x-permission: operator
      parameters:
        - {$ref: '#/components/parameters/table'}
        - {$ref: '#/components/parameters/lake'}
        - {$ref: '#/components/parameters/reveal'}
      requestBody:
        required: false
        content:
          application/json:
            schema: {$ref: '#/components/schemas/RebuildRequest'}
      responses:
        '200':
          description: The dry run passed all checks.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/RebuildResult'}
        '202':
          description: The rebuild was requested.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/RebuildResult'}
        default: {$ref: '#/components/responses/Error'}
    delete:
      operationId: cancelRebuild
      tags: [Tables]
      summary: Cancel a rebuild
      description: Ends the rebuild and reverts the settings that came with it. Requires the operator role.
      x-permission: operator
      parameters:
        - {$ref: '#/components/parameters/table'}
        - {$ref: '#/components/parameters/lake'}
        - name: reveal
          in: query
          description: Confirms that the cancellation may revert properties that hide columns.
          schema: {type: boolean}
        - name: table_id
          in: query
          description: If given, the table must have this Delta table ID.
          schema: {type: string}
        - name: connector
          in: query
          description: If given, this connector must write the table.
          schema: {type: string}
      responses:
        '200':
          description: The rebuild was canceled.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/RebuildResult'}
        default: {$ref: '#/components/responses/Error'}

  /sluice/v1/tables/{table}/preview:
    post:
      operationId: planPreview
      tags: [Tables]
      summary: Plan a preview of a rebuild
      description: >-
        Returns what a client needs to build its own copy of the table with other settings. It changes nothing. Only operators
        may use references such as `${env:NAME}` in the settings. Requires the reader role.
      x-permission: reader
      parameters:
        - {$ref: '#/components/parameters/table'}
        - {$ref: '#/components/parameters/lake'}
      requestBody:
        required: false
        content:
          application/json:
            schema: {$ref: '#/components/schemas/RebuildRequest'}
      responses:
        '200':
          description: The plan.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/RebuildResult'}
        default: {$ref: '#/components/responses/Error'}

  /sluice/v1/tables/{table}/missing:
    post:
      operationId: reportMissingFile
      tags: [Tables]
      summary: Report a missing data file
      description: >-
        Raises a notice if a data file of a silver table's newest version, or its deletion vector, really is missing. Requires
        the reader role.
      x-permission: reader
      parameters:
        - {$ref: '#/components/parameters/table'}
        - {$ref: '#/components/parameters/lake'}
        - name: file
          in: query
          required: true
          description: The path of the data file, as the Delta log has it.
          schema: {type: string}
      responses:
        '204':
          description: The report was checked.
        default: {$ref: '#/components/responses/Error'}

  /sluice/v1/tables/{table}/erase:
    post:
      operationId: eraseRows
      tags: [Erasure]
      summary: Erase rows or a column
      description: >-
        Starts to erase rows of a silver table by key or by value, or a column. The erasure continues after the request ends.
        Requires the admin role.
      x-permission: admin
      parameters:
        - {$ref: '#/components/parameters/table'}
        - name: lake
          in: query
          description: The URL of the lake. It can be omitted if only one lake has such a table.
          schema: {type: string}
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              properties:
                where:
                  type: object
                  description: Selects the events in which a column has one of the values, instead of `keys`.
                  required: [column, values]
                  properties:
                    column: {type: string}
                    values:
                      type: array
                      minItems: 1
                      items:
                        type: [string, number, boolean]
                  additionalProperties: false
                column:
                  type: string
                  description: The column whose values to erase, instead of `keys`.
                keys:
                  type: array
                  minItems: 1
                  description: 'The key of each row, such as `{"id": 7}`.'
                  items:
                    type: object
                    additionalProperties:
                      type: [string, number, boolean]
                table_id:
                  type: string
                  description: If given, the table must have this Delta table ID.
              additionalProperties: false
      responses:
        '202':
          description: The first receipt.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Receipt'}
        default: {$ref: '#/components/responses/Error'}

  /sluice/v1/tables/{table}/erase/count:
    post:
      operationId: countErasedRows
      tags: [Erasure]
      summary: Count the rows of an erasure
      description: Counts the current rows of a silver table that an erasure by key would remove, and changes nothing. Requires the admin role.
      x-permission: admin
      parameters:
        - {$ref: '#/components/parameters/table'}
        - {$ref: '#/components/parameters/lake'}
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              description: The body of the erasure, with `keys`.
      responses:
        '200':
          description: The number of rows.
          content:
            application/json:
              schema:
                type: object
                required: [rows]
                properties:
                  rows: {type: integer}
        default: {$ref: '#/components/responses/Error'}

  /sluice/v1/erasures:
    get:
      operationId: listErasures
      tags: [Erasure]
      summary: List erasures
      description: Returns the receipts of all erasures. Requires the admin role.
      x-permission: admin
      responses:
        '200':
          description: The receipts.
          content:
            application/json:
              schema:
                type: [array, 'null']
                items: {$ref: '#/components/schemas/Receipt'}
        default: {$ref: '#/components/responses/Error'}

  /sluice/v1/erasures/{erasure}:
    get:
      operationId: getErasure
      tags: [Erasure]
      summary: Get an erasure receipt
      description: Shows the progress or the result of an erasure. Requires the admin role.
      x-permission: admin
      parameters:
        - {$ref: '#/components/parameters/erasure'}
      responses:
        '200':
          description: The receipt.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Receipt'}
        default: {$ref: '#/components/responses/Error'}

  /sluice/v1/sql:
    get:
      operationId: getQuery
      tags: [SQL]
      summary: Run a SQL query from the URL
      description: >-
        The `Accept` header selects the format. Requires no role, but the caller must be allowed to read each table involved.
      x-permission: data
      parameters:
        - name: sql
          in: query
          required: true
          description: The query.
          schema: {type: string}
        - {$ref: '#/components/parameters/dialect'}
        - {$ref: '#/components/parameters/position'}
        - {$ref: '#/components/parameters/latest'}
        - {$ref: '#/components/parameters/cached'}
      responses:
        '200': {$ref: '#/components/responses/Rows'}
        '304':
          description: The result has not changed.
        '422':
          description: The query exceeds a size limit.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Error'}
        '503':
          description: Too many queries are running.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Error'}
        '504':
          description: The query exceeded the time limit of a request.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Error'}
        default: {$ref: '#/components/responses/Error'}
    post:
      operationId: postQuery
      tags: [SQL]
      summary: Run a SQL query
      description: >-
        The `Accept` header selects the format. Requires no role, but the caller must be allowed to read each table involved.
      x-permission: data
      parameters:
        - {$ref: '#/components/parameters/dialect'}
        - {$ref: '#/components/parameters/position'}
        - {$ref: '#/components/parameters/latest'}
        - {$ref: '#/components/parameters/cached'}
        - name: Sluice-Error-Marker
          in: header
          description: If the query fails after the response has begun, the response ends with this text and the error, and is not aborted.
          schema: {type: string}
      requestBody:
        description: The query, at most 2 MiB.
        required: true
        content:
          application/json:
            schema:
              type: object
              required: [sql]
              properties:
                sql: {type: string}
                params:
                  type: array
                  description: The values of the query's parameters.
                  items:
                    type: [string, number, boolean, 'null']
                dialect:
                  type: string
                  description: Takes precedence over the query parameter.
              additionalProperties: false
          application/sql:
            schema: {type: string}
      responses:
        '200': {$ref: '#/components/responses/Rows'}
        '304':
          description: The result has not changed.
        '422':
          description: The query exceeds a size limit.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Error'}
        '503':
          description: Too many queries are running.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Error'}
        '504':
          description: The query exceeded the time limit of a request.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Error'}
        default: {$ref: '#/components/responses/Error'}

  /sluice/v1/sql/dialects:
    get:
      operationId: getDialects
      tags: [SQL]
      summary: Get the default SQL dialect
      description: Returns what a client needs to choose a dialect. See sql.md#the-postgresql-dialect. Requires no role.
      x-permission: data
      responses:
        '200':
          description: The default dialect.
          content:
            application/json:
              schema:
                type: object
                required: [default, mirrors_postgres]
                properties:
                  default:
                    type: string
                    enum: [sluice, postgres]
                  mirrors_postgres:
                    type: boolean
                    description: Whether a connector reads a PostgreSQL database.
        default: {$ref: '#/components/responses/Error'}

  /sluice/v1/dashboards:
    get:
      operationId: listDashboards
      tags: [Dashboards]
      summary: List the dashboards
      description: >-
        Lists the dashboards in which the caller may see at least one tile. Callers who also have the reader role see all of
        them. Requires no role.
      x-permission: data
      responses:
        '200':
          description: The dashboards.
          content:
            application/json:
              schema:
                type: array
                items:
                  type: object
                  required: [name, title, tiles, reads]
                  properties:
                    name: {type: string}
                    title: {type: string}
                    tiles: {type: integer}
                    reads:
                      type: array
                      items: {type: string}
                      description: The tables that the tiles read.
        default: {$ref: '#/components/responses/Error'}

  /sluice/v1/dashboards/{name}:
    get:
      operationId: getDashboard
      tags: [Dashboards]
      summary: Get a dashboard
      description: >-
        Returns the definition. With `Accept: text/event-stream`, it streams the data of the tiles, and needs permission to
        read rows instead of a role. Requires the reader role.
      x-permission: reader
      parameters:
        - {$ref: '#/components/parameters/name'}
        - name: range
          in: query
          description: The time range of a stream, such as `15m`, `24h`, `7d` or `all`.
          schema: {type: string}
        - name: once
          in: query
          description: Ends a stream after the current data of all tiles.
          schema: {type: boolean}
      responses:
        '200':
          description: The definition, or a stream of server-sent events.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Dashboard'}
            text/event-stream:
              schema:
                type: string
                description: The events are internal to the dashboard page.
        default: {$ref: '#/components/responses/Error'}
    put:
      operationId: putDashboard
      tags: [Dashboards]
      summary: Create or replace a dashboard
      description: >-
        Validates the queries and stores the dashboard. The caller must be allowed to read the tables of its tiles. Requires
        the operator role.
      x-permission: operator
      parameters:
        - {$ref: '#/components/parameters/name'}
        - name: dry_run
          in: query
          description: Validates the dashboard without storing it.
          schema: {type: boolean}
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: '#/components/schemas/Dashboard'}
          application/yaml:
            schema: {$ref: '#/components/schemas/Dashboard'}
      responses:
        '200':
          description: The dashboard is valid.
          content:
            application/json:
              schema:
                type: object
                required: [name, created]
                properties:
                  name: {type: string}
                  created: {type: boolean}
                  warnings:
                    type: array
                    items: {type: string}
                    description: Warnings about tables that cannot be opened now.
        default: {$ref: '#/components/responses/Error'}
    delete:
      operationId: deleteDashboard
      tags: [Dashboards]
      summary: Delete a dashboard
      description: Removes the dashboard from the cluster. Requires the operator role.
      x-permission: operator
      parameters:
        - {$ref: '#/components/parameters/name'}
      responses:
        '204':
          description: The dashboard was deleted.
        default: {$ref: '#/components/responses/Error'}

  /sluice/v1/events/{store}:
    get:
      operationId: describeEventStore
      tags: [Event stores]
      summary: Describe an event store
      description: Returns an OpenAPI document for this store, with the commands of its model. Requires the reader role.
      x-permission: reader
      parameters:
        - {$ref: '#/components/parameters/store'}
      responses:
        '200':
          description: The description.
          content:
            application/json:
              schema:
                type: object
                description: An OpenAPI document.
        default: {$ref: '#/components/responses/Error'}

  /sluice/v1/events/{store}/{type}/{id}/commands/{command}:
    post:
      operationId: sendCommand
      tags: [Event stores]
      summary: Send a command
      description: >-
        Runs a command on an aggregate and appends the events that it produces. Requires permission to send commands to the
        event store.
      x-permission: commands
      parameters:
        - {$ref: '#/components/parameters/store'}
        - {$ref: '#/components/parameters/type'}
        - {$ref: '#/components/parameters/id'}
        - {$ref: '#/components/parameters/command'}
        - {$ref: '#/components/parameters/ifMatch'}
        - {$ref: '#/components/parameters/ifNew'}
        - {$ref: '#/components/parameters/idempotencyKey'}
        - {$ref: '#/components/parameters/metadata'}
      requestBody:
        description: 'The data of the command. `Content-Type: application/json` is required even if the body is empty.'
        required: false
        content:
          application/json:
            schema: {}
      responses:
        '200':
          description: The command was applied.
          headers:
            ETag: {$ref: '#/components/headers/ETag'}
            Sluice-Position: {$ref: '#/components/headers/Sluice-Position'}
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Outcome'}
        '412':
          description: An aggregate does not have the expected version.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Error'}
        '422':
          description: A rule of the model rejected the request.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Error'}
        '504':
          description: The outcome is unknown. Repeat the request with the same `Idempotency-Key`.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Error'}
        default: {$ref: '#/components/responses/Error'}

  /sluice/v1/events/{store}/commands:
    post:
      operationId: sendCommands
      tags: [Event stores]
      summary: Send several commands atomically
      description: >-
        Applies commands or appends events for several aggregates. Either all of them succeed or none does. Requires permission
        to send commands to the event store.
      x-permission: commands
      parameters:
        - {$ref: '#/components/parameters/store'}
        - {$ref: '#/components/parameters/idempotencyKey'}
        - {$ref: '#/components/parameters/metadata'}
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: array
              items:
                type: object
                description: An entry has either a command or events.
                required: [aggregate_type, aggregate_id]
                properties:
                  aggregate_type: {type: string}
                  aggregate_id: {type: string}
                  command: {type: string}
                  data:
                    description: The data of the command.
                  metadata: {type: object}
                  events:
                    type: array
                    items: {$ref: '#/components/schemas/NewEvent'}
                  expected_version:
                    type: integer
                    format: int64
                    description: Use 0 for an aggregate that must not exist yet.
                additionalProperties: false
              minItems: 1
              maxItems: 500
      responses:
        '200':
          description: The outcome of each entry.
          headers:
            Sluice-Position: {$ref: '#/components/headers/Sluice-Position'}
          content:
            application/json:
              schema:
                type: array
                items:
                  allOf:
                    - type: object
                      required: [aggregate_type, aggregate_id]
                      properties:
                        aggregate_type: {type: string}
                        aggregate_id: {type: string}
                    - {$ref: '#/components/schemas/Outcome'}
        '412':
          description: An aggregate does not have the expected version.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Error'}
        '422':
          description: A rule of the model rejected the request.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Error'}
        '504':
          description: The outcome is unknown. Repeat the request with the same `Idempotency-Key`.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Error'}
        default: {$ref: '#/components/responses/Error'}

  /sluice/v1/events/{store}/{type}/{id}/events:
    post:
      operationId: appendEvents
      tags: [Event stores]
      summary: Append events
      description: >-
        Appends one event or a list of events to an aggregate. Requires permission to send commands to the event store.
      x-permission: commands
      parameters:
        - {$ref: '#/components/parameters/store'}
        - {$ref: '#/components/parameters/type'}
        - {$ref: '#/components/parameters/id'}
        - {$ref: '#/components/parameters/ifMatch'}
        - {$ref: '#/components/parameters/ifNew'}
        - {$ref: '#/components/parameters/idempotencyKey'}
        - {$ref: '#/components/parameters/metadata'}
      requestBody:
        required: true
        content:
          application/json:
            schema:
              oneOf:
                - {$ref: '#/components/schemas/NewEvent'}
                - type: array
                  items: {$ref: '#/components/schemas/NewEvent'}
                  minItems: 1
      responses:
        '200':
          description: The events were appended.
          headers:
            ETag: {$ref: '#/components/headers/ETag'}
            Sluice-Position: {$ref: '#/components/headers/Sluice-Position'}
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Outcome'}
        '412':
          description: An aggregate does not have the expected version.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Error'}
        '422':
          description: A rule of the model rejected the request.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Error'}
        '504':
          description: The outcome is unknown. Repeat the request with the same `Idempotency-Key`.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Error'}
        default: {$ref: '#/components/responses/Error'}
    get:
      operationId: listAggregateEvents
      tags: [Event stores]
      summary: List an aggregate's events
      description: >-
        Returns the events of one aggregate in order. Requires no role, but the caller must be allowed to read each table involved.
      x-permission: data
      parameters:
        - {$ref: '#/components/parameters/store'}
        - {$ref: '#/components/parameters/type'}
        - {$ref: '#/components/parameters/id'}
        - name: from
          in: query
          description: The first version to return.
          schema: {type: integer, minimum: 1, default: 1}
        - name: limit
          in: query
          description: The maximum number of events. A response never has more than 1000.
          schema: {type: integer, minimum: 1, default: 100}
      responses:
        '200':
          description: The events.
          headers:
            ETag: {$ref: '#/components/headers/ETag'}
            Sluice-Position: {$ref: '#/components/headers/Sluice-Position'}
          content:
            application/json:
              schema:
                type: array
                items: {$ref: '#/components/schemas/Event'}
        default: {$ref: '#/components/responses/Error'}

  /sluice/v1/events/{store}/{type}/{id}:
    get:
      operationId: getAggregate
      tags: [Event stores]
      summary: Get an aggregate's state
      description: >-
        Returns the current state, or the state at an earlier time or version. Requires no role, but the caller must be allowed
        to read each table involved.
      x-permission: data
      parameters:
        - {$ref: '#/components/parameters/store'}
        - {$ref: '#/components/parameters/type'}
        - {$ref: '#/components/parameters/id'}
        - name: at
          in: query
          description: Returns the state at this date or time. Without a zone, it is in UTC.
          schema: {type: string}
        - name: version
          in: query
          description: Returns the state at this version.
          schema: {type: integer, minimum: 1}
        - {$ref: '#/components/parameters/cached'}
      responses:
        '200':
          description: The aggregate.
          headers:
            ETag: {$ref: '#/components/headers/ETag'}
            Sluice-Position: {$ref: '#/components/headers/Sluice-Position'}
          content:
            application/json:
              schema:
                type: object
                required: [aggregate_type, aggregate_id, version, first_event_at, last_event_at]
                properties:
                  aggregate_type: {type: string}
                  aggregate_id: {type: string}
                  version: {type: integer, format: int64}
                  first_event_at: {type: string, format: date-time}
                  last_event_at: {type: string, format: date-time}
                  state: {}
                  erased_at: {type: string, format: date-time}
        '304':
          description: The aggregate has not changed.
        default: {$ref: '#/components/responses/Error'}

  /sluice/v1/events/{store}/{type}/{id}/personal:
    delete:
      operationId: erasePersonalData
      tags: [Event stores]
      summary: Erase an aggregate's personal data
      description: >-
        Erases the data that the model declares as personal. Repeating the request has no effect. Requires permission to send
        commands to the event store.
      x-permission: commands
      parameters:
        - {$ref: '#/components/parameters/store'}
        - {$ref: '#/components/parameters/type'}
        - {$ref: '#/components/parameters/id'}
        - {$ref: '#/components/parameters/ifMatch'}
        - {$ref: '#/components/parameters/idempotencyKey'}
        - {$ref: '#/components/parameters/metadata'}
      responses:
        '200':
          description: The data was erased.
          headers:
            ETag: {$ref: '#/components/headers/ETag'}
            Sluice-Position: {$ref: '#/components/headers/Sluice-Position'}
          content:
            application/json:
              schema:
                type: object
                required: [version, erased_at]
                properties:
                  version: {type: integer, format: int64}
                  erased_at: {type: string, format: date-time}
                  repeated: {type: boolean}
                  plain_events:
                    type: integer
                    description: The number of events that still have the data in plain text in the topic and in bronze.
        '412':
          description: An aggregate does not have the expected version.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Error'}
        default: {$ref: '#/components/responses/Error'}

  /sluice/v1/events/{store}/events:
    get:
      operationId: followEvents
      tags: [Event stores]
      summary: Read or follow all events
      description: >-
        Streams the events of a store, one per line. Events of different partitions are in no particular order. To resume, send
        the last position of each partition as `after`. Requires no role, but the caller must be allowed to read each table
        involved.
      x-permission: data
      parameters:
        - {$ref: '#/components/parameters/store'}
        - name: after
          in: query
          description: >-
            Positions after which to start, such as `crm-5@8812`. With `now`, partitions without a position return only new
            events.
          schema:
            type: array
            items: {type: string}
        - name: type
          in: query
          description: Selects events of these event types.
          schema:
            type: array
            items: {type: string}
        - name: follow
          in: query
          description: Keeps the stream open for future events.
          schema: {type: boolean}
      responses:
        '200':
          description: One JSON object per line.
          headers:
            Sluice-Position: {$ref: '#/components/headers/Sluice-Position'}
          content:
            application/x-ndjson:
              schema:
                allOf:
                  - type: object
                    required: [position]
                    properties:
                      position: {type: string}
                  - {$ref: '#/components/schemas/Event'}
        default: {$ref: '#/components/responses/Error'}

  /sluice/v1/connectors/{connector}/events/restore:
    get:
      operationId: planEventRestore
      tags: [Event stores]
      summary: Plan the restore of an event store's topic
      description: Reports what a restore would do, and changes nothing. Requires the operator role.
      x-permission: operator
      parameters:
        - {$ref: '#/components/parameters/connector'}
      responses:
        '200':
          description: The plan.
          content:
            application/json:
              schema:
                type: object
                description: The plan and its progress, as `sluice events restore` reads them.
        default: {$ref: '#/components/responses/Error'}
    post:
      operationId: restoreEvents
      tags: [Event stores]
      summary: Restore an event store's topic
      description: >-
        Fills the topic from the lake for a few seconds and returns the progress. Repeat the request until the restore is complete.
        Requires the admin role.
      x-permission: admin
      parameters:
        - {$ref: '#/components/parameters/connector'}
        - name: replace
          in: query
          description: Allows the restore to delete a topic that has events.
          schema: {type: boolean}
      responses:
        '200':
          description: The progress.
          content:
            application/json:
              schema:
                type: object
                description: The plan and its progress, as `sluice events restore` reads them.
        default: {$ref: '#/components/responses/Error'}

  /sluice/v1/connectors/{connector}/events/import:
    post:
      operationId: importEvents
      tags: [Event stores]
      summary: Import events
      description: >-
        Appends events from another store with their IDs, versions and times. Each aggregate's events must be in order. Events
        that the store already has are skipped, so a failed import can be repeated. Requires the admin role.
      x-permission: admin
      parameters:
        - {$ref: '#/components/parameters/connector'}
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: array
              items: {$ref: '#/components/schemas/Event'}
      responses:
        '200':
          description: The result.
          content:
            application/json:
              schema:
                type: object
                required: [written, present]
                properties:
                  written: {type: integer, format: int64}
                  present:
                    type: integer
                    format: int64
                    description: The number of events that the store already had.
        default: {$ref: '#/components/responses/Error'}

  /sluice/v1/watch:
    get:
      operationId: watch
      tags: [Console]
      summary: Watch the cluster
      description: Streams changes to connectors, tables, tasks and nodes as server-sent events. Requires the reader role.
      x-permission: reader
      parameters:
        - name: of
          in: query
          description: The kinds of entries to send, separated by commas, such as `connector,task,node,problem`.
          schema: {type: string}
        - name: connector
          in: query
          description: Selects the entries of one connector.
          schema: {type: string}
        - name: once
          in: query
          description: Ends the stream after the current state.
          schema: {type: boolean}
      responses:
        '200':
          description: A stream of `news` events.
          content:
            text/event-stream:
              schema: {type: string}
        '503':
          description: Too many streams are open.
          content:
            text/plain:
              schema: {type: string}
        default: {$ref: '#/components/responses/Error'}

  /sluice/v1/history:
    get:
      operationId: getHistory
      tags: [Console]
      summary: Get recent activity
      description: Returns the recent measurements for the console's charts. Requires the reader role.
      x-permission: reader
      responses:
        '200':
          description: The measurements.
          content:
            application/json:
              schema:
                type: array
                items: {type: object}
        default: {$ref: '#/components/responses/Error'}

components:
  securitySchemes:
    basic:
      type: http
      scheme: basic
      description: A user from `access.users`.
    bearer:
      type: http
      scheme: bearer
      description: A token from `access.tokens` or from an OpenID Connect provider.
    certificate:
      type: mutualTLS
      description: A client certificate signed by `rest.tls.client.ca`.
  parameters:
    connector:
      name: connector
      in: path
      required: true
      description: The name of the connector.
      schema: {type: string}
    member:
      name: member
      in: path
      required: true
      description: The ID of the node.
      schema: {type: string}
    mirror:
      name: mirror
      in: path
      required: true
      description: The name of the mirror.
      schema: {type: string}
    topic:
      name: topic
      in: path
      required: true
      description: The name of the Kafka topic.
      schema: {type: string}
    table:
      name: table
      in: path
      required: true
      description: The path of the table in its lake, with slashes percent-encoded, such as `silver%2Forders`.
      schema: {type: string}
    kind:
      name: kind
      in: path
      required: true
      description: The kind of notice, as listed in notices.md.
      schema: {type: string}
    erasure:
      name: erasure
      in: path
      required: true
      description: The ID from the erasure receipt.
      schema: {type: string}
    name:
      name: name
      in: path
      required: true
      description: The name of the dashboard.
      schema: {type: string}
    store:
      name: store
      in: path
      required: true
      description: The name of the event store.
      schema: {type: string}
    type:
      name: type
      in: path
      required: true
      description: The aggregate type. It must not contain a slash.
      schema: {type: string}
    id:
      name: id
      in: path
      required: true
      description: The aggregate ID.
      schema: {type: string}
    command:
      name: command
      in: path
      required: true
      description: The name of a command in the model of the event store.
      schema: {type: string}
    lake:
      name: lake
      in: query
      description: The lake of the table, as `GET /sluice/v1/tables` lists it. The default is the node's lake.
      schema: {type: string}
    reveal:
      name: reveal
      in: query
      description: Confirms that the change may reveal hidden data. See hiding.md.
      schema: {type: boolean}
    letterState:
      name: state
      in: query
      description: Selects dead letters by state. The default is `open`, or `all` if `record` is given.
      schema:
        type: string
        enum: [open, resolved, dismissed, all]
    letterTopic:
      name: topic
      in: query
      description: Selects the dead letters of these topics.
      schema:
        type: array
        items: {type: string}
    letterRecord:
      name: record
      in: query
      description: Selects single records, written as `TOPIC/PARTITION@OFFSET`, such as `orders/0@17`.
      schema:
        type: array
        items: {type: string}
    dialect:
      name: dialect
      in: query
      description: The SQL dialect, `sluice` or `postgres`. The default is the node's dialect.
      schema: {type: string}
    position:
      name: Sluice-Position
      in: header
      description: >-
        Event positions, separated by commas. The query waits until the tables of the event store that it reads include these events.
      schema: {type: string}
    latest:
      name: latest
      in: query
      description: Read the newest version of each table instead of a state. See how-it-works.md#whole-transactions.
      schema: {type: boolean, default: false}
    cached:
      name: If-None-Match
      in: header
      description: The ETag of an earlier response. If it is still current, the status is 304.
      schema: {type: string}
    ifMatch:
      name: If-Match
      in: header
      description: The version that the aggregate must have, such as `"3"`, or `*` if it only has to exist.
      schema: {type: string}
    ifNew:
      name: If-None-Match
      in: header
      description: Requires that the aggregate does not exist yet. It cannot be combined with `If-Match`.
      schema: {type: string, const: '*'}
    idempotencyKey:
      name: Idempotency-Key
      in: header
      description: Identifies the request, so that it can be sent again without being applied twice.
      schema: {type: string}
    metadata:
      name: Sluice-Metadata
      in: header
      description: 'A JSON object to store as the metadata of the events, such as `{"user": "u7"}`.'
      schema: {type: string}
  headers:
    ETag:
      description: The version of the aggregate, in quotes.
      schema: {type: string}
    Sluice-Position:
      description: Event positions, such as `crm-5@8812`, separated by commas.
      schema: {type: string}
  responses:
    Error:
      description: The request failed. rest-api.md lists the status codes.
      content:
        application/json:
          schema: {$ref: '#/components/schemas/Error'}
    Rows:
      description: 'The result. With `Accept: text/event-stream`, it is a live query that sends `rows` events.'
      headers:
        Sluice-State:
          description: The number and the time of the state that the query has read, or `none`.
          schema: {type: string}
        Sluice-State-Warning:
          description: Why the query had to read an earlier state.
          schema: {type: string}
        ETag:
          description: Identifies the result. It is absent if the query depends on the clock.
          schema: {type: string}
        Sluice-Dialect:
          description: The dialect in which the query ran.
          schema: {type: string}
        Sluice-Table-Version:
          description: The version of each table that was read, as `PATH@vN`.
          schema: {type: string}
        Sluice-Hint:
          description: Why PostgreSQL might return a different result.
          schema: {type: string}
      content:
        application/json:
          schema:
            type: array
            items: {type: object}
        application/x-ndjson: {}
        text/csv: {}
        text/csv; spreadsheet=true: {}
        application/vnd.apache.arrow.stream: {}
        application/vnd.apache.parquet: {}
        text/event-stream: {}
  schemas:
    Error:
      type: object
      required: [error_code, message]
      properties:
        error_code:
          type: integer
          description: The HTTP status.
        message: {type: string}
    Message:
      type: object
      required: [message]
      properties:
        message: {type: string}
    Config:
      type: object
      additionalProperties: {type: string}
      description: Connector properties. See configuration.md.
    Health:
      type: string
      enum: [ok, attention, stalled, failed]
    Member:
      type: object
      required: [id, peer_address, rest_address, voter, alive, draining, leader, version, tasks]
      properties:
        id: {type: string}
        peer_address: {type: string}
        rest_address: {type: string}
        voter: {type: boolean}
        alive: {type: boolean}
        draining: {type: boolean}
        leader: {type: boolean}
        version: {type: string}
        tasks: {type: integer}
    Cluster:
      type: object
      required: [cluster_id, node, leader, members, connectors, conditions]
      properties:
        cluster_id: {type: string}
        node:
          type: string
          description: The node that responded.
        leader:
          type: string
          description: Empty if no leader is known.
        members:
          type: array
          items: {$ref: '#/components/schemas/Member'}
        connectors: {type: integer}
        conditions:
          type: array
          items: {$ref: '#/components/schemas/NodeCondition'}
        remark:
          type: string
          description: A remark about the node, such as that it is open to everyone.
        problems:
          type: array
          items: {type: string}
          description: Problems of the whole cluster, such as lost connectors, each with its fix.
    NodeCondition:
      type: object
      required:
        - node
        - applied_index
        - term
        - holds_lease
        - leases_lost
        - lease_lost_ms
        - refused_commits
        - clock_ahead_ms
        - binary
        - command_version
        - peer_version
        - snapshot_format
      properties:
        node: {type: string}
        problem:
          type: string
          description: Why the other fields are unknown.
        applied_index: {type: integer, format: int64}
        term: {type: integer, format: int64}
        holds_lease:
          type: boolean
          description: Whether the node may run its tasks now.
        leases_lost: {type: integer, format: int64}
        lease_lost_ms:
          type: integer
          format: int64
          description: When the node last lost its lease, or 0 if it never did.
        refused_commits:
          type: integer
          format: int64
          description: Commits that were refused because another writer had moved the progress.
        clock_ahead_ms:
          type: integer
          format: int64
          description: How far the node's clock is ahead of the responding node's.
        empty:
          type: boolean
          description: The node has no data of a cluster, so it cannot vote.
        binary: {type: string}
        command_version: {type: integer}
        peer_version: {type: integer}
        snapshot_format: {type: integer}
        indexes:
          type: array
          items: {type: object}
          description: The key indexes that the node keeps for tasks of other nodes.
        zone: {type: string}
        fitness:
          type: object
          description: What the node does not reach. It is absent if the node reaches Kafka and the lake of its cluster, and can run tasks.
          properties:
            kafka: {type: string, enum: [not_probed, unreachable]}
            lake: {type: string, enum: [not_probed, unreachable, different]}
            tasks_fail: {type: boolean, description: Tasks or writes fail on this node although they work on another one.}
            reason: {type: string}
        usage:
          type: object
          description: How busy the node is. CPU is averaged over 15 seconds, in millionths of a core.
          properties:
            cpu_microcores: {type: integer, format: int64}
            cpu_limit_microcores: {type: integer, format: int64}
            memory_bytes: {type: integer, format: int64}
            memory_limit_bytes: {type: integer, format: int64}
            tables:
              type: array
              items:
                type: object
                properties:
                  connector: {type: string}
                  table: {type: string}
                  cpu_microcores: {type: integer, format: int64}
                  index_bytes: {type: integer, format: int64}
    ClusterSnapshot:
      type: object
      required: [snapshot]
      properties:
        snapshot: {type: string, contentEncoding: base64}
    ConnectorHealth:
      type: object
      required: [health, notices]
      properties:
        health: {$ref: '#/components/schemas/Health'}
        health_reason: {type: string}
        notices:
          type: integer
          description: The number of notices that need attention.
        information:
          type: integer
          description: The number of open notices that are only information.
        mirror_sink:
          type: string
          description: For the source of a mirror, the connector that writes its tables.
        tables:
          type: object
          description: With `tables=true`, the worst health of the tables of each topic that the connector writes.
          additionalProperties: {$ref: '#/components/schemas/Health'}
        waits:
          type: array
          description: The tables for which records are waiting. The list of all connectors leaves it out.
          items: {$ref: '#/components/schemas/Wait'}
    Wait:
      type: object
      required: [table, cause, reason, since_ms]
      properties:
        table: {type: string}
        cause:
          type: string
          enum: [interval, cost-limit, source, kafka, cpu, memory, store, registry, rebuild, reset, task]
        reason: {type: string}
        property: {type: string, description: The property or setting that changes the wait.}
        since_ms: {type: integer, format: int64, description: When the oldest waiting record was first seen.}
        until_ms: {type: integer, format: int64, description: The expected end.}
        turn_ms: {type: integer, format: int64, description: The promised time between commits.}
        behind: {type: boolean}
    ConnectorOverview:
      allOf:
        - type: object
          required: [name, state, tasks, running, failed, lag, dead_letters, troubled]
          properties:
            name: {type: string}
            state: {type: string}
            tasks: {type: integer}
            running: {type: integer}
            failed: {type: integer}
            lag:
              type: [integer, 'null']
              format: int64
              description: The number of Kafka offsets that at least one table lacks, or null if it is unknown.
            dead_letters: {type: integer, format: int64}
            dead_letter_reason: {type: string}
            trouble:
              type: string
              description: What the connector or a task is waiting for, or why it failed.
            troubled:
              type: integer
              description: The number of tasks that are waiting or have failed.
            trouble_harmless:
              type: boolean
              description: Whether the task is only waiting for its first input.
        - {$ref: '#/components/schemas/ConnectorHealth'}
    Task:
      type: object
      required: [id, name, kind, node, epoch, state, health]
      properties:
        id: {type: integer}
        name: {type: string}
        kind:
          type: string
          enum: [partitions, table, source, debezium]
        topic: {type: string}
        partitions:
          type: array
          items: {type: integer}
        table: {type: string}
        topics:
          type: array
          items: {type: string}
        node: {type: string}
        epoch: {type: integer, format: int64}
        state: {type: string}
        trace: {type: string}
        health: {$ref: '#/components/schemas/Health'}
        figures: {$ref: '#/components/schemas/TaskFigures'}
    TaskFigures:
      type: object
      description: >-
        Unknown values are null. The two `store_` fields cover all of the connector's tasks on a node, and are reported with
        the first of them.
      required:
        - records
        - lag
        - rows
        - dead_letters
        - p50_ms
        - p99_ms
        - last_commit_ms
        - store_writes_a_day
        - store_dollars_a_day
      properties:
        records: {type: integer, format: int64}
        lag:
          type: [integer, 'null']
          format: int64
        rows:
          type: [integer, 'null']
          format: int64
        dead_letters: {type: integer, format: int64}
        dead_letter_reason: {type: string}
        p50_ms: {type: integer, format: int64}
        p99_ms: {type: integer, format: int64}
        last_commit_ms: {type: integer, format: int64}
        store_writes_a_day: {type: integer, format: int64}
        store_dollars_a_day: {type: number}
        store_burst_writes_a_day: {type: integer, format: int64}
        store_writes_limit: {type: integer, format: int64}
        pace: {type: string, description: Sentences about how often the connector commits to object storage.}
        catalog_delay_ms: {type: integer, format: int64, description: The longest recent time from a commit to its publication.}
        filtered_events: {type: integer, format: int64, description: The events that a filter has dropped. Add up the tasks of a topic.}
    Partition:
      type: object
      required: [topic, partition, next, start, end, lag]
      properties:
        topic: {type: string}
        partition: {type: integer}
        next:
          type: [integer, 'null']
          format: int64
          description: The next offset to read, or null if nothing has been read.
        start: {type: integer, format: int64}
        end: {type: integer, format: int64}
        lag:
          type: integer
          format: int64
          description: The number of offsets that are not in bronze yet.
        problem:
          type: string
          description: Why start, end and lag are unknown.
    Notice:
      type: object
      required: [kind, table, text, repair, count, first_ms, last_ms, dismissed]
      properties:
        kind: {type: string}
        title: {type: string}
        table: {type: string}
        subject: {type: string}
        text: {type: string}
        repair:
          type: string
          description: How to fix the problem.
        count: {type: integer, format: int64}
        first_ms: {type: integer, format: int64}
        last_ms: {type: integer, format: int64}
        dismissed: {type: boolean}
        information:
          type: boolean
          description: Whether nobody needs to act. Such a notice lowers no health, and expires after a day.
    DeadLetters:
      type: object
      description: The three counts cover the selected topics and records, whichever state is selected.
      required: [open, resolved, dismissed, groups, table]
      properties:
        open: {type: integer, format: int64}
        resolved: {type: integer, format: int64}
        dismissed: {type: integer, format: int64}
        groups:
          type: [array, 'null']
          items: {$ref: '#/components/schemas/DeadLetterGroup'}
        advice: {type: object, description: 'The next step by topic, as `text` and `repair`.'}
        table:
          type: string
          description: The table that holds the records.
    DeadLetterGroup:
      type: object
      required: [topic, state, stage, reason, count, records]
      properties:
        topic: {type: string}
        state: {type: string}
        stage: {type: string}
        reason: {type: string}
        count: {type: integer, format: int64}
        records:
          type: [array, 'null']
          items: {type: string}
          description: The first records, each as `TOPIC/PARTITION@OFFSET`.
    Retry:
      type: object
      required: [id, done, outcomes]
      properties:
        id: {type: string}
        done: {type: boolean}
        outcomes:
          type: [array, 'null']
          items: {type: object}
    SourceStatus:
      type: object
      required: [phase, lag_ms, behind_bytes, retained_bytes, events, tables]
      properties:
        phase:
          type: string
          enum: [starting, copying, streaming, finished]
        position:
          type: string
          description: The stored log position, as the database prints it.
        lag_ms:
          type: integer
          format: int64
          description: The age of the last change when it was sent, or 0 at the end of the log.
        behind_bytes:
          type: integer
          format: int64
          description: The size of the log after the position.
        retained_bytes:
          type: integer
          format: int64
          description: The size of the log that the server keeps only for this source.
        events:
          type: integer
          format: int64
          description: The changes and copied rows since the task started.
        waiting:
          type: string
          description: What the source is waiting for, or why its last attempt failed.
        held_by:
          type: object
          description: Present while a direct source waits for a sink.
        last_gap:
          type: string
          description: Describes the last time that the log was lost.
        tables:
          type: [array, 'null']
          items: {type: object}
          description: >-
            The status of each table. Its field `verification` has `verified_ms`, `next_ms`, `detail`, `error`, and `outcome`, which is
            `equal`, `repairing`, `repaired` or `differs`.
    Finding:
      type: object
      required: [text, warning]
      properties:
        text: {type: string}
        repair:
          type: string
          description: How to fix the problem.
        warning: {type: boolean}
    DatabaseTable:
      type: object
      required: [name, key, estimated_rows]
      properties:
        name: {type: string}
        key:
          type: array
          items: {type: string}
        estimated_rows: {type: integer, format: int64}
        inherits_from: {type: array, items: {type: string}}
        problem: {$ref: '#/components/schemas/Finding'}
        selected:
          type: boolean
          description: Whether the existing source reads the table.
    Comparison:
      type: object
      description: The ID of the comparison, whether it is done, and a verdict for each table that has been compared.
    State:
      type: object
      required: [connector, number, position, time, tables, missing]
      properties:
        connector: {type: string}
        number: {type: integer}
        position:
          type: object
          description: The place in the database's log. The field text is in the database's own notation.
          properties:
            log: {type: string}
            commit: {type: string}
            text: {type: string}
        time:
          type: string
          format: date-time
          description: When the database had this state.
        tables:
          type: object
          description: The id and the version of each Delta table, by its path in the lake.
          additionalProperties:
            type: object
            properties:
              id: {type: string}
              version: {type: integer}
        missing:
          type: object
          description: The reason for each table that is not in the sink's newest state, by its path.
          additionalProperties: {type: string}
    ViewPlan:
      type: object
      required: [view, materialized]
      properties:
        view: {type: string}
        materialized: {type: boolean}
        problem:
          type: string
          description: Why the view cannot become a gold table.
        connector: {type: string}
        config: {$ref: '#/components/schemas/Config'}
        table: {type: string}
        exists:
          type: boolean
          description: Whether the connector has been created.
        needs:
          type: array
          items: {type: string}
          description: The views that this view reads.
        warnings:
          type: array
          items: {type: string}
    Table:
      type: object
      required: [path, lake, kind, connector, version, files, rows, bytes, committed_ms]
      properties:
        path: {type: string}
        lake: {type: string}
        kind:
          type: string
          description: Such as `bronze`, `silver`, `gold`, `events` or `dead-letters`.
        connector: {type: string}
        version: {type: integer, format: int64}
        files: {type: integer, format: int64}
        rows: {type: integer, format: int64}
        bytes: {type: integer, format: int64}
        stored_bytes:
          type: integer
          format: int64
          description: The size of all files, including old versions and the log.
        committed_ms:
          type: integer
          format: int64
          description: The time of the newest commit, or 0 if there is none.
        health: {$ref: '#/components/schemas/Health'}
        health_reason: {type: string}
        inputs:
          type: [array, 'null']
          items: {$ref: '#/components/schemas/TableInput'}
        abandoned:
          type: boolean
          description: Whether Sluice wrote the table but no connector writes it any more.
        complete_as_of_ms: {$ref: '#/components/schemas/CompleteAsOf'}
    CompleteAsOf:
      type: [integer, 'null']
      format: int64
      description: The table reflects every record that was committed at this time. It is null if no such time is known.
    TableInput:
      type: object
      description: A topic or a table from which a table is built.
      properties:
        topic: {type: string}
        table: {type: string}
    TableDetails:
      type: object
      description: Further fields, which are not listed here, describe the Delta table itself.
      required: [path, lake, kind, connector, history, rows_made_anew]
      properties:
        path: {type: string}
        lake: {type: string}
        kind: {type: string}
        connector: {type: string}
        topics:
          type: array
          items: {type: string}
        query:
          type: string
          description: The table's name in SQL.
        catalog_name:
          type: string
          description: The table's name in catalogs.
        history:
          type: [array, 'null']
          items: {type: object}
          description: Recent commits.
        rows_made_anew:
          type: [integer, 'null']
          format: int64
          description: The number of rows in the new table during a rebuild, and otherwise null.
        rebuild_pending: {type: boolean}
        rebuild_blocker:
          type: string
          description: What keeps a rebuild from continuing.
        health: {$ref: '#/components/schemas/Health'}
        health_reason: {type: string}
        inputs:
          type: [array, 'null']
          items: {$ref: '#/components/schemas/TableInput'}
        abandoned:
          type: boolean
          description: Whether Sluice wrote the table but no connector writes it any more.
        complete_as_of_ms: {$ref: '#/components/schemas/CompleteAsOf'}
    RebuildRequest:
      type: object
      properties:
        settings:
          type: object
          additionalProperties: {type: string}
          description: Settings to store for this table, or for its topics.
        table_id:
          type: string
          description: If given, the table must have this Delta table ID.
        connector:
          type: string
          description: If given, this connector must write the table.
        dry_run:
          type: boolean
          description: Runs all checks and changes nothing.
        drop_rows:
          type: boolean
          description: Accepts that an appended table loses the rows of missing files, and those that only a new retention deletes.
        undo:
          type: boolean
          description: Undoes the last rebuild of an appended table instead. See rebuilds.md.
        rebuild:
          type: string
          description: Names the rebuild to undo. A second undo needs it to reveal columns, and its refusal has the name.
      additionalProperties: false
    RebuildResult:
      type: object
      required: [message, connector]
      properties:
        waits:
          type: boolean
          description: Whether an undo cannot end until the connector is resumed, or gets another configuration.
        undoes:
          type: boolean
          description: Whether earlier rows of the tables are brought back.
        reveals:
          type: array
          items: {type: string}
          description: The hidden columns that become readable.
        tables:
          type: array
          description: The tables that the request covers, as they were before it.
          items:
            type: object
            properties:
              path: {type: string}
              version: {type: integer}
              rows: {type: integer}
              receipt:
                type: string
                description: The result of the table's last rebuild, as JSON.
              left_out:
                type: object
                additionalProperties: {type: integer}
                description: The rows that a rebuild is expected to leave out, by reason.
              restored:
                type: integer
                description: The rows that an undo brings back before it fetches the newer records.
        message: {type: string}
        connector: {type: string}
        warning:
          type: string
          description: Names the other tables of these topics, which the settings affect too.
        topics:
          type: array
          items: {type: string}
          description: The topics that feed the table.
        config: {$ref: '#/components/schemas/Config'}
    Receipt:
      type: object
      required:
        - version
        - id
        - table
        - connector
        - requested_at
        - state
        - updated_at
        - keys
        - keys_not_found
        - records
        - tables
        - not_reached
      properties:
        version: {type: integer}
        id: {type: string}
        table: {type: string}
        connector: {type: string}
        by: {type: string}
        requested_at: {type: string, format: date-time}
        state: {type: string}
        problem: {type: string}
        step: {type: string}
        step_done:
          type: integer
          format: int64
          description: Bytes processed in this step.
        step_total: {type: integer, format: int64}
        node: {type: string}
        updated_at: {type: string, format: date-time}
        keys: {type: integer}
        column: {type: string}
        where: {type: string}
        keys_not_found: {type: integer}
        keys_not_found_at:
          type: array
          items: {type: integer}
          description: The positions of those keys in the request, counted from 1.
        records: {type: integer}
        live_rows:
          type: integer
          description: Rows that silver still had, so the source probably has them too.
        tables:
          type: [array, 'null']
          items: {type: object}
          description: The tables that are finished.
        not_reached:
          type: [array, 'null']
          items: {type: string}
          description: What may still hold the values, and what to do about it.
    Dashboard:
      type: object
      required: [tiles]
      properties:
        title: {type: string}
        range:
          type: string
          description: The initial time range, such as `24h`.
        tiles:
          type: array
          items: {$ref: '#/components/schemas/Tile'}
    Tile:
      type: object
      description: See console.md#dashboards for the charts and the fields that each needs.
      properties:
        title: {type: string}
        chart: {type: string}
        width:
          type: integer
          description: The width in twelfths of the page.
        x: {type: string}
        'y': {type: string}
        by: {type: string}
        unit: {type: string}
        sql: {type: string}
    NewEvent:
      type: object
      required: [event_type]
      properties:
        event_type: {type: string}
        event_data: {type: object}
        metadata: {type: object}
      additionalProperties: false
    Event:
      type: object
      required: [event_id, event_type, aggregate_id, aggregate_type, event_version, created_at]
      properties:
        event_id: {type: string}
        event_type: {type: string}
        aggregate_id: {type: string}
        aggregate_type: {type: string}
        event_data: {type: object}
        metadata: {type: object}
        event_version: {type: integer, format: int64}
        created_at: {type: string, format: date-time}
        sealed:
          type: object
          description: Describes encrypted fields of the data.
        erased:
          type: array
          items: {type: string}
          description: The fields that are null because personal data was erased.
    Outcome:
      type: object
      required: [version, events]
      properties:
        version:
          type: integer
          format: int64
          description: The version of the aggregate afterwards.
        events:
          type: array
          items: {$ref: '#/components/schemas/WrittenEvent'}
        repeated:
          type: boolean
          description: Whether the request had already been applied.
    WrittenEvent:
      type: object
      required: [event_id, event_type, event_version]
      properties:
        event_id: {type: string}
        event_type: {type: string}
        event_version: {type: integer, format: int64}
