openapi: 3.1.0
info:
  title: Varve admin API
  version: "1"
  description: |
    Operations for which Kafka's protocol has no request. docs/admin-api.md has the permissions and the limits.

    A response has one JSON object a line, and its schema here is that of one line. Lines with `text` are for people,
    and come while the work goes on. The last line has `result` or `error`. Without such a line, the response has
    broken off. Fields may be added to results. A request with an unknown field is refused.
servers:
  - url: /api/v1
security:
  - basic: []
  - bearer: []
  - {} # a cluster without logins
paths:
  /topics/deleted:
    post:
      operationId: listDeleted
      summary: List the deleted topics and removed records that can be restored
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              properties:
                price: {type: number, description: Of a GiB for a month. The default is that of STANDARD.}
      responses:
        "200":
          description: What the caller may describe.
          content:
            application/x-ndjson:
              schema:
                oneOf:
                  - $ref: "#/components/schemas/Text"
                  - $ref: "#/components/schemas/Error"
                  - type: object
                    required: [result]
                    properties:
                      result: {type: array, items: {$ref: "#/components/schemas/Restorable"}}
        default: {$ref: "#/components/responses/Error"}
  /topics/restore:
    post:
      operationId: restoreTopic
      summary: Undo the deletion of a topic
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              required: [topic]
              properties:
                topic: {type: string}
                as: {type: string, description: Its new name. By default the one that it had.}
      responses:
        "200": {$ref: "#/components/responses/Ranges"}
        default: {$ref: "#/components/responses/Error"}
  /topics/restore-records:
    post:
      operationId: restoreRecords
      summary: Make a topic of the records that were removed from another one
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              required: [topic]
              properties:
                topic: {type: string}
                as: {type: string, description: The new topic. Only a dry run needs none.}
                part: {type: integer, default: 1, description: Which part of a compacted topic comes back.}
                dry_run: {type: boolean}
      responses:
        "200": {$ref: "#/components/responses/Ranges"}
        default: {$ref: "#/components/responses/Error"}
  /topics/fork:
    post:
      operationId: forkTopic
      summary: Make a topic that has the records of another one up to a moment
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              required: [topic, as]
              properties:
                topic: {type: string}
                as: {type: string, description: The new topic.}
                at: {type: [string, "null"], format: date-time, description: Leave out records of this time or later.}
                ends:
                  type: object
                  additionalProperties: {type: integer}
                  description: By partition, the first offset that the fork does not have. Goes before `at`.
                dry_run: {type: boolean}
                allow_gaps: {type: boolean, description: Fork even if records are missing or were compacted.}
      responses:
        "200": {$ref: "#/components/responses/Ranges"}
        default: {$ref: "#/components/responses/Error"}
  /topics/explain:
    post:
      operationId: explainTopic
      summary: Say what retention removes next, and what was removed lately
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              required: [topic]
              properties:
                topic: {type: string}
                all: {type: boolean, description: List more than the newest 50 removals.}
      responses:
        "200":
          description: Forecasts, removals and erasures.
          content:
            application/x-ndjson:
              schema:
                oneOf:
                  - $ref: "#/components/schemas/Text"
                  - $ref: "#/components/schemas/Error"
                  - type: object
                    required: [result]
                    properties:
                      result: {$ref: "#/components/schemas/TierReport"}
        default: {$ref: "#/components/responses/Error"}
  /topics/candidates:
    post:
      operationId: findCandidates
      summary: List the offset ranges that may have records with some keys, or of a time range
      description: Needs READ on the topic. Send remaining as partitions until it is empty.
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              required: [topic]
              properties:
                topic: {type: string}
                keys: {type: array, maxItems: 16, items: {type: string, contentEncoding: base64}}
                schema_keys: {type: boolean, description: Also match every key that has a schema id or is JSON.}
                since: {type: integer, description: "Timestamp in ms, inclusive."}
                until: {type: integer, description: "Timestamp in ms, exclusive."}
                partitions:
                  type: array
                  description: The default is all offsets of all partitions.
                  items: {$ref: "#/components/schemas/PartitionRange"}
      responses:
        "200":
          description: One page of ranges.
          content:
            application/x-ndjson:
              schema:
                oneOf:
                  - $ref: "#/components/schemas/Error"
                  - type: object
                    required: [result]
                    properties:
                      result: {$ref: "#/components/schemas/CandidatesPage"}
        default: {$ref: "#/components/responses/Error"}
  /cluster/plan:
    post:
      operationId: planMoves
      summary: Say which replicas the controller will move, and why
      description: Needs DESCRIBE on the cluster. Changes nothing.
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              properties:
                drain: {type: array, items: {type: integer}, description: Preview a drain of these brokers.}
                balance: {type: string, enum: ["", "off", repair, full], description: Preview this varve.balance.}
      responses:
        "200": {$ref: "#/components/responses/Plan"}
        default: {$ref: "#/components/responses/Error"}
  /cluster/drain:
    post:
      operationId: drainBrokers
      summary: Start or cancel moving all replicas off brokers
      description: Needs ALTER on the cluster. Does not wait. Refuses a drain that cannot finish.
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              required: [brokers]
              properties:
                brokers: {type: array, minItems: 1, items: {type: integer}}
                cancel: {type: boolean}
                force: {type: boolean, description: Start even if some replicas cannot move.}
      responses:
        "200": {$ref: "#/components/responses/DrainStatus"}
        default: {$ref: "#/components/responses/Error"}
  /cluster/drain-status:
    post:
      operationId: drainStatus
      summary: Say what is left on brokers
      description: Needs DESCRIBE on the cluster. A broker that is not registered counts as empty.
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              required: [brokers]
              properties:
                brokers: {type: array, minItems: 1, items: {type: integer}}
      responses:
        "200": {$ref: "#/components/responses/DrainStatus"}
        default: {$ref: "#/components/responses/Error"}
  /tables/list:
    post:
      operationId: listTables
      summary: List the Iceberg tables
      description: Has the topics that the caller may describe.
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
      responses:
        "200":
          description: The tables, by name.
          content:
            application/x-ndjson:
              schema:
                type: object
                required: [result]
                properties:
                  result: {type: array, items: {$ref: "#/components/schemas/TableSummary"}}
        default: {$ref: "#/components/responses/Error"}
  /tables/describe:
    post:
      operationId: describeTable
      summary: Describe the table of a topic
      description: Needs DESCRIBE on the topic, and READ for the columns.
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              required: [topic]
              properties:
                topic: {type: string}
                latest: {type: boolean, description: "The latest-value table, if the topic has both."}
                until: {type: object, additionalProperties: {type: integer}, description: Of an earlier response.}
      responses:
        "200":
          description: The table.
          content:
            application/x-ndjson:
              schema:
                type: object
                required: [result]
                properties:
                  result: {$ref: "#/components/schemas/Table"}
        default: {$ref: "#/components/responses/Error"}
  /tables/rebuild:
    post:
      operationId: rebuildTable
      summary: Convert a topic again, and replace its table by the result
      description: Needs DESCRIBE and ALTER_CONFIGS on the topic.
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              required: [topic]
              properties:
                topic: {type: string}
                latest: {type: boolean, description: "The latest-value table, if the topic has both."}
                drop_rows: {type: integer, description: Accepts the loss of up to this many rows that the log lacks.}
                cancel: {type: boolean}
      responses:
        "200":
          description: The table as the rebuild begins.
          content:
            application/x-ndjson:
              schema:
                type: object
                required: [result]
                properties:
                  result: {$ref: "#/components/schemas/TableSummary"}
        default: {$ref: "#/components/responses/Error"}
  /mirrors/status:
    post:
      operationId: statusMirror
      summary: Show mirrors
      description: Needs DESCRIBE on the cluster.
      requestBody: {$ref: "#/components/requestBodies/MirrorQuery"}
      responses:
        "200": {$ref: "#/components/responses/Mirrors"}
        default: {$ref: "#/components/responses/Error"}
  /mirrors/create:
    post:
      operationId: createMirror
      summary: Begin to follow a cluster
      description: Needs ALTER on the cluster.
      requestBody: {$ref: "#/components/requestBodies/NewMirror"}
      responses:
        "200": {$ref: "#/components/responses/MirrorChange"}
        default: {$ref: "#/components/responses/Error"}
  /mirrors/alter:
    post:
      operationId: alterMirror
      summary: Change some options of a mirror
      description: Needs ALTER on the cluster.
      requestBody: {$ref: "#/components/requestBodies/MirrorAlteration"}
      responses:
        "200": {$ref: "#/components/responses/MirrorChange"}
        default: {$ref: "#/components/responses/Error"}
  /mirrors/pause:
    post:
      operationId: pauseMirror
      summary: Stop copying
      description: Needs ALTER on the cluster.
      requestBody: {$ref: "#/components/requestBodies/MirrorTopics"}
      responses:
        "200": {$ref: "#/components/responses/MirrorChange"}
        default: {$ref: "#/components/responses/Error"}
  /mirrors/resume:
    post:
      operationId: resumeMirror
      summary: Compare with the source, and go on copying
      description: Needs ALTER on the cluster.
      requestBody: {$ref: "#/components/requestBodies/MirrorTopics"}
      responses:
        "200": {$ref: "#/components/responses/MirrorChange"}
        default: {$ref: "#/components/responses/Error"}
  /mirrors/resync:
    post:
      operationId: resyncMirror
      summary: Copy a topic anew
      description: Needs ALTER on the cluster.
      requestBody: {$ref: "#/components/requestBodies/MirrorTopics"}
      responses:
        "200": {$ref: "#/components/responses/MirrorChange"}
        default: {$ref: "#/components/responses/Error"}
  /mirrors/promote:
    post:
      operationId: promoteMirror
      summary: Make topics writable that have all of their source
      description: Needs ALTER on the cluster.
      requestBody: {$ref: "#/components/requestBodies/MirrorTopics"}
      responses:
        "200": {$ref: "#/components/responses/MirrorChange"}
        default: {$ref: "#/components/responses/Error"}
  /mirrors/failover:
    post:
      operationId: failoverMirror
      summary: Make topics writable as they are
      description: Needs ALTER on the cluster.
      requestBody: {$ref: "#/components/requestBodies/MirrorTopics"}
      responses:
        "200": {$ref: "#/components/responses/MirrorChange"}
        default: {$ref: "#/components/responses/Error"}
  /mirrors/delete:
    post:
      operationId: deleteMirror
      summary: Forget a source
      description: Needs ALTER on the cluster.
      requestBody: {$ref: "#/components/requestBodies/MirrorTopics"}
      responses:
        "200": {$ref: "#/components/responses/MirrorChange"}
        default: {$ref: "#/components/responses/Error"}
  /tier/cost:
    post:
      operationId: tierCost
      summary: Price the bucket by topic, with a forecast and savings
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              properties:
                topics: {type: array, items: {type: string}, description: None means all.}
                prices: {type: string, description: "Entries as in varve.tier.prices, which they override."}
                set: {type: object, additionalProperties: {type: string}, description: Topic settings to compare.}
      responses:
        "200":
          description: The report.
          content:
            application/x-ndjson:
              schema:
                oneOf:
                  - $ref: "#/components/schemas/Text"
                  - $ref: "#/components/schemas/Error"
                  - type: object
                    required: [result]
                    properties:
                      result: {$ref: "#/components/schemas/CostReport"}
        default: {$ref: "#/components/responses/Error"}
  /topics/erase:
    post:
      operationId: startErasure
      summary: Start to erase all records with some keys, for good
      description: Needs varve.api.erase.enable=true, ALTER on the cluster and DELETE on the topic. Does not wait.
      requestBody:
        required: true
        description: At most 1 MiB.
        content:
          application/json:
            schema:
              type: object
              required: [topic, keys]
              properties:
                topic: {type: string}
                topic_id:
                  type: string
                  description: Which topic of this name. By default the one that exists, or else the last one deleted.
                keys: {type: array, minItems: 1, maxItems: 100000, items: {type: string, contentEncoding: base64}}
                dry_run: {type: boolean, description: The brokers only search.}
                full_scan: {type: boolean, description: Skip no segment for its key filter.}
                decode_keys:
                  type: boolean
                  description: Also match keys that decode to these, by their schemas or as JSON. Needs feature level 5.
                validate_only: {type: boolean, description: "Check the request and find the topic, but start nothing."}
      responses:
        "200":
          description: The erasure and its topic.
          content:
            application/x-ndjson:
              schema:
                type: object
                required: [result]
                properties:
                  result:
                    type: object
                    required: [joined, topic_id, deleted_at]
                    properties:
                      id: {type: string, format: uuid, description: Missing with `validate_only`.}
                      joined: {type: boolean, description: "An erasure of the same keys was under way, and has this id."}
                      dead_letter_topics: {$ref: '#/components/schemas/DeadLetterTopics'}
                      mirror: {type: string, description: What is left at the source of a mirror topic.}
                      can_decode_keys: {type: boolean, description: The cluster takes `decode_keys`.}
                      cold_bytes: {type: integer, description: What the brokers read in colder storage classes.}
                      estimate:
                        type: object
                        description: Of reading all segments once. Missing if the bucket has none.
                        required: [segments, bytes, seconds, price]
                        properties:
                          segments: {type: integer}
                          bytes: {type: integer}
                          seconds: {type: integer, description: For the busiest leader at its rate limit.}
                          price: {type: [number, "null"], description: By varve.tier.prices. Null if that is unknown.}
                          unknown_class_bytes: {type: integer, description: In the bucket's default class. Priced as STANDARD.}
                      key_indexes:
                        {type: array, items: {type: integer}, description: "For each key, its number in `unmatched_indexes`."}
                      topic_id: {type: string, format: uuid}
                      deleted_at: {type: [string, "null"], format: date-time, description: Null if the topic exists.}
        default: {$ref: "#/components/responses/Error"}
  /topics/erase-status:
    post:
      operationId: getErasure
      summary: Say how far an erasure has come, with its receipt
      description: Needs the same setting and permissions as startErasure.
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              required: [topic, id]
              properties:
                topic: {type: string}
                id: {type: string}
                brief: {type: boolean, description: Leave out the receipt until the erasure has ended.}
      responses:
        "200":
          description: The state at this moment.
          content:
            application/x-ndjson:
              schema:
                type: object
                required: [result]
                properties:
                  result:
                    type: object
                    required: [round, found, waiting_for]
                    properties:
                      round: {type: integer}
                      found: {type: integer, description: Files and objects that have such records.}
                      waiting_for: {type: array, items: {type: string}, description: Empty when it has ended.}
                      unmatched_indexes:
                        {type: array, items: {type: integer}, description: The `key_indexes` that matched no record.}
                      receipt: {$ref: "#/components/schemas/Receipt"}
        default: {$ref: "#/components/responses/Error"}
  /topics/erase-close:
    post:
      operationId: closeErasure
      summary: Forget a dry run, whether it has ended or not
      description: Needs the same setting and permissions as startErasure. A real erasure goes on, and keeps its receipt.
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              required: [topic, id]
              properties:
                topic: {type: string}
                id: {type: string}
      responses:
        "200":
          description: Done.
          content:
            application/x-ndjson:
              schema:
                type: object
                required: [result]
                properties:
                  result: {type: object}
        default: {$ref: "#/components/responses/Error"}
  /groups/offsets-at:
    post:
      operationId: getGroupOffsetsAt
      summary: Read from a backup the offsets that a group had at a moment
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              required: [group]
              properties:
                group: {type: string}
                at: {type: string, format: date-time}
      responses:
        "200":
          description: The offsets in the topics that the caller may describe.
          content:
            application/x-ndjson:
              schema:
                type: object
                required: [result]
                properties:
                  result: {$ref: "#/components/schemas/GroupOffsets"}
        default: {$ref: "#/components/responses/Error"}
  /topics/accept-loss:
    post:
      operationId: acceptLoss
      summary: Accept that records of a topic are lost
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              properties:
                topic: {type: string}
                all: {type: boolean, description: "In place of topic: all topics in which health shows a loss."}
                dry_run: {type: boolean}
      responses:
        "200":
          description: The losses that are accepted.
          content:
            application/x-ndjson:
              schema:
                oneOf:
                  - $ref: "#/components/schemas/Text"
                  - $ref: "#/components/schemas/Error"
                  - type: object
                    required: [result]
                    properties:
                      result: {type: array, items: {$ref: "#/components/schemas/LostRange"}}
        default: {$ref: "#/components/responses/Error"}
  /restore/accept:
    post:
      operationId: acceptRestore
      summary: Let a restored cluster delete objects from before the restore
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              properties:
                dry_run: {type: boolean}
      responses:
        "200":
          description: No restore is pending any more, unless this was a dry run.
          content:
            application/x-ndjson:
              schema:
                oneOf:
                  - $ref: "#/components/schemas/Text"
                  - $ref: "#/components/schemas/Error"
                  - type: object
                    required: [result]
                    properties:
                      result:
                        type: object
                        required: [restored_at]
                        properties:
                          restored_at: {type: [string, "null"], format: date-time, description: Null if none was pending.}
                          removes: {type: array, items: {type: string}, description: Only of a dry run.}
        default: {$ref: "#/components/responses/Error"}
components:
  securitySchemes:
    basic: {type: http, scheme: basic, description: A user of the cluster.}
    bearer: {type: http, scheme: bearer, description: An OAuth token that the listener of the API accepts.}
  requestBodies:
    MirrorQuery:
      required: true
      content:
        application/json:
          schema:
            type: object
            properties:
              name: {type: string}
              history: {type: boolean}
    NewMirror:
      required: true
      content:
        application/json:
          schema:
            type: object
            required: [name]
            properties:
              name: {type: string}
              include: {type: string}
              exclude: {type: string}
              groups: {type: string}
              prefix: {type: string}
              settings: {type: object, additionalProperties: {type: string}}
              acls: {type: boolean}
              schemas: {type: boolean}
              follow_deletes: {type: boolean}
              rate: {type: integer}
              update: {type: boolean}
              dry_run: {type: boolean}
              allow_loss: {type: boolean, description: Accepts the side effects of the plan.}
    MirrorAlteration:
      required: true
      content:
        application/json:
          schema:
            type: object
            description: Options that are missing stay as they are.
            required: [name]
            properties:
              name: {type: string}
              include: {type: string}
              exclude: {type: string}
              add_include: {type: string}
              add_exclude: {type: string}
              groups: {type: string}
              set: {type: object, additionalProperties: {type: string}}
              unset: {type: array, items: {type: string}}
              acls: {type: boolean}
              schemas: {type: boolean}
              follow_deletes: {type: boolean}
              rate: {type: integer}
              dry_run: {type: boolean}
              allow_loss: {type: boolean, description: Accepts the side effects of the plan.}
    MirrorTopics:
      required: true
      content:
        application/json:
          schema:
            type: object
            required: [name]
            properties:
              name: {type: string}
              topics: {type: array, items: {type: string}}
              all: {type: boolean}
              quiet_ms: {type: integer}
              running_groups: {type: boolean}
              keep_as: {type: string}
              dry_run: {type: boolean}
              allow_loss: {type: boolean, description: Accepts the side effects of the plan.}
              discard_history: {type: boolean, description: Compaction begins without a fork of the archive.}
              source_offsets: {type: array, items: {type: string}, description: Groups that get the source's offsets.}
              local_offsets: {type: array, items: {type: string}, description: Groups that keep their offsets here.}
  responses:
    Mirrors:
      description: The mirrors.
      content:
        application/x-ndjson:
          schema:
            type: object
            required: [result]
            properties:
              result: {type: array, items: {$ref: "#/components/schemas/Mirror"}}
    MirrorChange:
      description: Lines of text, and then the result or an error.
      content:
        application/x-ndjson:
          schema:
            type: object
            properties:
              result: {$ref: "#/components/schemas/MirrorChange"}
    Error:
      description: |
        * 401: name, password or token is missing or wrong.
        * 403: the API or the route is closed to this request, or the user lacks a permission.
        * 400, 404, 405, 415, 422: the request is wrong, or the work has failed.
        * 502, 503, 504: the login could not be checked, the broker is starting or busy, or the time is over.
      content:
        application/x-ndjson:
          schema: {$ref: "#/components/schemas/Error"}
        text/plain:
          schema: {type: string, description: The broker is starting (503) or its API is switched off (404).}
    LostRange:
      type: object
      required: [partition, first_offset, end_offset, bytes]
      properties:
        topic: {type: string}
        partition: {type: integer}
        first_offset: {type: integer}
        end_offset: {type: integer, description: "One past the last offset that is certainly lost; -1 if unknown."}
        bytes: {type: integer, description: "-1 if unknown."}
        more: {type: boolean, description: Never set.}
        may_lack_keys: {type: boolean, description: Never set.}
    Plan:
      description: The moves, and the brokers before and after them.
      content:
        application/x-ndjson:
          schema:
            oneOf:
              - $ref: "#/components/schemas/Error"
              - type: object
                required: [result]
                properties:
                  result: {$ref: "#/components/schemas/Plan"}
    DrainStatus:
      description: What is left on the brokers.
      content:
        application/x-ndjson:
          schema:
            oneOf:
              - $ref: "#/components/schemas/Error"
              - type: object
                required: [result]
                properties:
                  result: {$ref: "#/components/schemas/DrainStatus"}
    Ranges:
      description: The records of the new topic. The list is empty for a deleted topic that is back.
      content:
        application/x-ndjson:
          schema:
            oneOf:
              - $ref: "#/components/schemas/Text"
              - $ref: "#/components/schemas/Error"
              - type: object
                required: [result]
                properties:
                  result: {type: array, items: {$ref: "#/components/schemas/Range"}}
  schemas:
    Text:
      type: object
      required: [text]
      properties:
        text: {type: string}
    Error:
      type: object
      required: [error]
      properties:
        error: {type: string}
    PartitionRange:
      type: object
      required: [partition, first_offset, end_offset]
      properties:
        partition: {type: integer}
        first_offset: {type: integer}
        end_offset: {type: integer, description: One past the last offset.}
    CandidatesPage:
      type: object
      required: [topic_id, ranges, remaining, skipped_segments]
      properties:
        topic_id: {type: string, format: uuid}
        ranges:
          type: array
          items:
            type: object
            required: [partition, first_offset, end_offset, unknown]
            properties:
              partition: {type: integer}
              first_offset: {type: integer}
              end_offset: {type: integer, description: One past the last offset.}
              unknown: {type: boolean, description: It is listed because no index covers it.}
        remaining: {type: array, items: {$ref: "#/components/schemas/PartitionRange"}}
        skipped_segments: {type: integer}
    Range:
      type: object
      required: [partition, first_offset, end_offset, bytes]
      properties:
        partition: {type: integer}
        first_offset: {type: integer}
        end_offset: {type: integer, description: One past the last offset.}
        bytes: {type: integer}
        more: {type: boolean, description: "Later records belong to it, which are not in the bucket yet."}
        may_lack_keys: {type: boolean, description: Compaction may have removed values in favour of later ones.}
    LostRange:
      type: object
      required: [partition, first_offset, end_offset, bytes]
      properties:
        topic: {type: string}
        partition: {type: integer}
        first_offset: {type: integer}
        end_offset: {type: integer, description: "One past the last offset that is certainly lost; -1 if unknown."}
        bytes: {type: integer, description: "-1 if unknown."}
        more: {type: boolean, description: Never set.}
        may_lack_keys: {type: boolean, description: Never set.}
    Plan:
      type: object
      required: [balance, planned_for, running, moves, hidden_moves, blocked, brokers]
      properties:
        balance: {type: string, description: The cluster's varve.balance.}
        planned_for: {type: string, description: The value that the plan assumes.}
        running: {type: array, items: {$ref: "#/components/schemas/Move"}}
        moves: {type: array, items: {$ref: "#/components/schemas/Move"}}
        hidden_moves: {type: integer, description: In topics that the caller may not describe.}
        blocked: {type: array, items: {$ref: "#/components/schemas/Blocked"}}
        brokers:
          type: array
          items:
            type: object
            required: [id, rack, state, before, after]
            properties:
              id: {type: integer}
              rack: {type: string}
              state: {type: string, description: For people.}
              before: {$ref: "#/components/schemas/BrokerShare"}
              after: {$ref: "#/components/schemas/BrokerShare"}
    BrokerShare:
      type: object
      required: [replicas, preferred_leaders, bytes]
      properties:
        replicas: {type: integer}
        preferred_leaders: {type: integer}
        bytes: {type: [integer, "null"], description: Local size of these partitions on their leaders. Null if unknown.}
    Move:
      type: object
      required: [topic, partition, from, to, reason, bytes]
      properties:
        topic: {type: string}
        partition: {type: integer}
        from: {type: array, items: {type: integer}}
        to: {type: array, items: {type: integer}, description: The preferred leader first.}
        reason: {type: string}
        bytes: {type: [integer, "null"], description: Estimate of what the new replicas copy. Null if unknown.}
    Blocked:
      type: object
      required: [why, waiting, partitions]
      properties:
        why: {type: string}
        waiting: {type: boolean, description: It is expected to end without an operator.}
        partitions: {type: integer, description: How many. 0 if it is about a broker or the cluster.}
        examples: {type: array, items: {type: string}, description: Some that the caller may describe.}
    DrainStatus:
      type: object
      required: [done, brokers, blocked]
      properties:
        done: {type: boolean, description: None of the brokers has a replica.}
        blocked: {type: array, items: {$ref: "#/components/schemas/Blocked"}}
        brokers:
          type: array
          items:
            type: object
            required: [id, registered, draining, replicas, moving, bytes]
            properties:
              id: {type: integer}
              registered: {type: boolean}
              draining: {type: boolean}
              replicas: {type: integer, description: Those of deleted topics count.}
              moving: {type: integer, description: Replicas that a running move removes.}
              bytes: {type: [integer, "null"], description: Estimate of what their replacements copy. Null if unknown.}
    Restorable:
      type: object
      required: [kind, topic, until, bytes, price_a_month]
      properties:
        kind: {type: string, enum: [topic, records, disks], description: "disks: records that only the leaders have."}
        topic: {type: string}
        until: {type: string, format: date-time}
        bytes: {type: integer}
        price_a_month: {type: number}
        deleted: {type: string, format: date-time}
        by: {type: string}
    CostReport:
      type: object
      description: Amounts are per month, and null is unknown.
      required: [rows, trend, savings, request_seconds, prices, notes]
      properties:
        rows:
          type: array
          items:
            type: object
            required: [kind, topic, classes, bytes, uncompressed_bytes, removed_bytes, requests, replay,
              storage_price, request_price, price_a_month, price_in_a_year]
            properties:
              kind: {type: string, description: "topic, deleted, tails, backups, schemas, tables or other"}
              topic: {type: string}
              classes: {type: array, items: {type: string}}
              bytes: {type: [integer, "null"]}
              uncompressed_bytes: {type: [integer, "null"]}
              removed_bytes: {type: integer, description: The part of bytes that stays for undelete and forks.}
              requests:
                type: [object, "null"]
                description: In request_seconds.
                required: [puts, gets, read_bytes]
                properties:
                  puts: {type: integer}
                  gets: {type: integer}
                  read_bytes: {type: integer}
              replay:
                type: [object, "null"]
                description: >-
                  What brokers have downloaded for a topic's readers, and served from that, in request_seconds and
                  without the bucket's compression. Null if no broker has counted any.
                required: [downloaded_bytes, served_bytes, downloaded_per_served]
                properties:
                  downloaded_bytes: {type: integer}
                  served_bytes: {type: integer}
                  downloaded_per_served: {type: [number, "null"], description: Null if nothing was served.}
              storage_price: {type: [number, "null"]}
              request_price: {type: [number, "null"]}
              price_a_month: {type: [number, "null"]}
              price_in_a_year: {type: [number, "null"]}
        trend:
          type: array
          description: The sum of the rows today, and after each of twelve months.
          items:
            type: object
            required: [month, bytes, price_a_month]
            properties:
              month: {type: integer}
              bytes: {type: [integer, "null"]}
              price_a_month: {type: [number, "null"]}
        savings:
          type: array
          items:
            type: object
            required: [topic, settings, now, in_a_year, in_a_year_rewritten, full_read]
            properties:
              topic: {type: string}
              settings: {type: string}
              now: {type: [number, "null"]}
              in_a_year: {type: [number, "null"]}
              in_a_year_rewritten: {type: [number, "null"]}
              full_read: {type: [number, "null"]}
        replication:
          type: array
          items:
            type: object
            required: [topic, path, bytes_between_zones, direct, bucket]
            properties:
              topic: {type: string, description: "Empty for all direct topics, switched together."}
              path: {type: string}
              bytes_between_zones: {type: [integer, "null"]}
              direct: {type: [number, "null"]}
              bucket: {type: [number, "null"]}
        request_seconds: {type: number}
        prices: {type: object, additionalProperties: {type: number}}
        notes: {type: array, items: {type: string}}
    TierReport:
      type: object
      required: [partitions, removals, erasures, more_removals]
      properties:
        partitions:
          type: array
          items:
            type: object
            required: [partition, segments, first_offset, end_offset, next_first_offset, next_end_offset, when, why,
              disks_unknown]
            properties:
              partition: {type: integer}
              segments: {type: integer, description: "In the bucket. With 0, first_offset and end_offset say nothing."}
              first_offset: {type: integer}
              end_offset: {type: integer}
              next_first_offset: {type: integer}
              next_end_offset: {type: integer}
              when: {type: string, description: For people. Empty if no record is known that could go.}
              why: {type: string}
              disks_unknown: {type: string, description: "Why the forecast is of the bucket alone, or empty."}
        removals:
          type: array
          items:
            type: object
            required: [at, partition, offsets, by, why]
            properties:
              at: {type: string, format: date-time}
              partition: {type: string, description: "A number, or all."}
              offsets: {type: string}
              by: {type: string}
              why: {type: string}
        erasures:
          type: array
          items:
            type: object
            required: [asked, by, ended, receipt]
            properties:
              asked: {type: string, format: date-time}
              by: {type: string}
              ended: {type: [string, "null"], format: date-time}
              receipt: {type: string, description: The id of the erasure.}
        more_removals: {type: boolean}
    Receipt:
      type: object
      required: [id, topic, keys, dry_run, asked_by, asked_at, done_at, complete, partitions, brokers, places, left,
        other_topics, unmatched_keys]
      properties:
        id: {type: string, format: uuid}
        topic: {type: string}
        keys: {type: integer, description: How many. A receipt has neither keys nor their hashes.}
        skipped_segments: {type: integer, description: Their key filters exclude the keys. Missing if 0.}
        decoded_keys: {type: boolean, description: Missing if keys were compared byte for byte.}
        unmatched_keys: {type: [integer, "null"], description: How many matched no record. Null if that is unknown.}
        dry_run: {type: boolean}
        asked_by: {type: string}
        asked_at: {type: string, format: date-time}
        done_at: {type: [string, "null"], format: date-time}
        complete: {type: boolean, description: "No file, no object and no version of the topic has such records any more."}
        kept_until: {type: string, format: date-time, description: When soft delete lets the last object go that may have such records.}
        partitions:
          type: array
          items:
            type: object
            required: [partition, below_offset]
            properties:
              partition: {type: integer}
              below_offset: {type: integer, description: Later records stay. -1 until the leader has said.}
        brokers: {type: array, items: {type: integer}}
        places:
          type: array
          items:
            type: object
            required: [partition, records, first_offset, last_offset, state]
            properties:
              partition: {type: integer}
              object: {type: string}
              version: {type: string, description: The id of one version of the object.}
              broker: {type: integer}
              file: {type: string}
              records: {type: integer}
              first_offset: {type: integer}
              last_offset: {type: integer}
              state: {type: string, enum: [found, rewritten, deleted, kept, unknown]}
              kept_because: {type: string}
              kept_until: {type: string, format: date-time, description: When soft delete lets it go.}
              needed_by: {type: array, items: {type: string}}
              table: {type: boolean, description: The object belongs to a table.}
        table: {type: string, description: "The topic's table, if the erasure has been through files of it."}
        left: {type: array, items: {type: string}, description: Why it is not complete.}
        other_topics: {type: array, items: {type: string}, description: Topics that may have the same records.}
        not_checked:
          type: array
          description: What no erasure searches in the bucket, and the disks of former brokers. `complete` says nothing about it.
          items:
            type: object
            required: [kind, reason]
            properties:
              kind: {type: string}
              reason: {type: string}
        deleted_namesakes: {type: array, items: {type: string, format: uuid}, description: Values for `topic_id`.}
        dead_letter_topics: {$ref: '#/components/schemas/DeadLetterTopics'}
        mirror: {type: string, description: What is left at the source of a mirror topic.}
    DeadLetterTopics:
      type: array
      description: Topics whose dead letters may be copies of the records. Erase there afterwards.
      items:
        type: object
        required: [topic, topic_id, deleted, command]
        properties:
          topic: {type: string}
          topic_id: {type: string, format: uuid}
          deleted: {type: boolean}
          command: {type: string, description: Erases there once the keys are added.}
    GroupOffsets:
      type: object
      required: [taken_at, offsets]
      properties:
        cluster_id: {type: string}
        taken_at: {type: string, format: date-time}
        offsets:
          type: array
          items:
            type: object
            required: [topic, topic_id, partition, offset]
            properties:
              topic: {type: string, description: Its name then.}
              topic_id: {type: string, format: uuid}
              partition: {type: integer}
              offset: {type: integer}
    MirrorOptions:
      type: object
      properties:
        include: {type: string}
        exclude: {type: string}
        groups: {type: string}
        prefix: {type: string}
        settings: {type: object, additionalProperties: {type: string}}
        acls: {type: boolean}
        schemas: {type: boolean}
        follow_deletes: {type: boolean}
        rate: {type: integer}
    MirrorSample:
      type: object
      required: [at, lag]
      properties:
        at: {type: string, format: date-time}
        lag: {type: [integer, "null"]}
    Mirror:
      type: object
      required: [name, state, source_cluster, options, lag]
      properties:
        name: {type: string}
        state: {type: string}
        source_cluster: {type: string}
        options: {$ref: "#/components/schemas/MirrorOptions"}
        lag: {type: [integer, "null"]}
        topics: {type: array, items: {$ref: "#/components/schemas/MirrorTopic"}}
        problems: {type: array, items: {type: string}}
        capped_groups: {type: array, items: {type: string}}
        local_groups: {type: array, items: {type: string}}
        history: {type: array, items: {$ref: "#/components/schemas/MirrorSample"}}
        schema_context: {type: string, description: The registry context that has the source's ids.}
    MirrorTopic:
      type: object
      required: [topic, source, state, lag, caught_up, lag_seconds, headroom_seconds]
      properties:
        topic: {type: string}
        source: {type: string}
        state: {type: string}
        lag: {type: [integer, "null"]}
        caught_up: {type: boolean}
        lag_seconds: {type: [integer, "null"]}
        headroom_seconds: {type: [integer, "null"]}
        problem: {type: string}
        gaps: {type: array, items: {type: string}}
        skipped_settings: {type: array, items: {type: string}}
        notes: {type: array, items: {type: string}}
    MirrorChange:
      type: object
      required: [topics, dry_run]
      properties:
        topics: {type: array, items: {$ref: "#/components/schemas/MirrorTopicChange"}}
        dry_run: {type: boolean}
        capped_groups: {type: array, items: {type: string}}
        local_groups: {type: array, items: {type: string}}
        copied_groups: {type: array, items: {type: string}}
        plan:
          type: object
          properties:
            changes: {type: array, items: {type: string}}
            removals:
              type: array
              items:
                type: object
                required: [what]
                properties:
                  what: {type: string}
                  side_effect: {type: boolean, description: It needs allow_loss.}
    MirrorTopicChange:
      type: object
      required: [topic, state]
      properties:
        topic: {type: string}
        state: {type: string}
        last_lag: {type: integer}
        aborted_transactions: {type: integer}
        history: {type: string, description: The fork that keeps what compaction removes.}
    TableRebuild:
      type: object
      required: [rows, progress, lacking_rows]
      properties:
        rows: {type: integer}
        progress: {type: [number, "null"]}
        lacking_rows: {type: integer, description: "If positive, the rebuild waits for drop_rows or cancel."}
    TableSummary:
      type: object
      required: [topic, state, rows, bad_rows, files, bytes, stored_bytes, monthly_cost, busy_cost, committed_at, lag,
        progress, cause, namespace, rest_rows]
      properties:
        topic: {type: string}
        state: {type: string, enum: [creating, checking, repairing, widening, rebuilding, ready]}
        namespace: {type: string, enum: [topics, latest]}
        rest_rows: {type: [integer, "null"], description: With a value that its column does not hold exactly.}
        rebuild: {$ref: "#/components/schemas/TableRebuild"}
        rows: {type: integer}
        bad_rows: {type: integer}
        files: {type: integer}
        bytes: {type: integer, description: Of the current data files.}
        stored_bytes: {type: integer, description: With metadata and earlier snapshots.}
        monthly_cost: {type: [number, "null"], description: Of storage.}
        busy_cost: {type: [number, "null"], description: The same with a commit in every interval.}
        committed_at: {type: [string, "null"], format: date-time}
        lag: {type: [integer, "null"], description: In offsets. Null is unknown.}
        progress: {type: [number, "null"], description: From 0 to 1.}
        cause: {type: string}
    Table:
      type: object
      required: [topic, state, rows, bad_rows, files, bytes, stored_bytes, monthly_cost, busy_cost, committed_at, lag,
        progress, cause, namespace, rest_rows, location, until, pending, oldest_snapshot, snapshot_gap_ms]
      properties:
        topic: {type: string}
        state: {type: string, enum: [creating, checking, repairing, widening, rebuilding, ready]}
        namespace: {type: string, enum: [topics, latest]}
        rest_rows: {type: [integer, "null"], description: With a value that its column does not hold exactly.}
        rebuild: {$ref: "#/components/schemas/TableRebuild"}
        rows: {type: integer}
        bad_rows: {type: integer}
        files: {type: integer}
        bytes: {type: integer, description: Of the current data files.}
        stored_bytes: {type: integer, description: With metadata and earlier snapshots.}
        monthly_cost: {type: [number, "null"], description: Of storage.}
        busy_cost: {type: [number, "null"], description: The same with a commit in every interval.}
        committed_at: {type: [string, "null"], format: date-time}
        lag: {type: [integer, "null"], description: In offsets. Null is unknown.}
        progress: {type: [number, "null"], description: From 0 to 1.}
        cause: {type: string}
        split_columns: {type: array, items: {type: string}, description: They have a part of another column's field.}
        oldest_snapshot: {type: [string, "null"], format: date-time}
        snapshot_gap_ms: {type: integer, description: The longest between two snapshots. 0 if none was thinned out.}
        location: {type: string, description: The prefix of the table's objects.}
        glue: {type: string, description: Its database and name in AWS Glue. Errors of the job publish concern it.}
        until: {type: object, additionalProperties: {type: integer}, description: Last stable offsets by partition.}
        pending: {type: [integer, "null"], description: Offsets below until that engines do not see yet.}
        columns:
          type: array
          items:
            type: object
            required: [name, type]
            properties:
              name: {type: string}
              type: {type: string}
        partitions:
          type: array
          items:
            type: object
            required: [partition, lag, cause]
            properties:
              partition: {type: integer}
              lag: {type: [integer, "null"]}
              cause: {type: string}
        gaps:
          type: array
          items:
            type: object
            required: [partition, start, end]
            properties:
              partition: {type: integer}
              start: {type: integer}
              end: {type: integer}
        set_aside:
          type: array
          items:
            type: object
            required: [key, rows, delete_at]
            properties:
              key: {type: string}
              rows: {type: integer}
              delete_at: {type: string, format: date-time}
        errors:
          type: array
          items:
            type: object
            required: [job, message, at]
            properties:
              job: {type: string}
              message: {type: string}
              at: {type: string, format: date-time}
