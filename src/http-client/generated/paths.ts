// Written by scripts/generate-client.ts from docs/reference/openapi.json: `npm run generate`.

/** It is so. */
export type Liveness = {
  "status": "live"
  "phase": "recovering" | "loading" | "draining" | "ready"
}

/** A problem as RFC 9457 has it. Some have members of their own. */
export type Problem = {
  /** The kind of problem in words. */
  "title": string
  /** The name of the kind of problem: `urn:millrace:problem:…`. */
  "type": string
  "status": number
  /** This problem, and what to do about it. */
  "detail": string
  [name: string]: unknown
}

/** It is so. */
export type Readiness = {
  "status": "ready"
  "diskFull": boolean
}

/** It is so. */
export type CaughtUp = {
  "status": "caught-up"
}

/** Content that is no text: either of these. */
export type EncodedContent = {
  /** Bytes that are no text. */
  "base64"?: string
  /** Whatever is to be written as JSON. */
  "json"?: unknown
}

/** Text, null, `{"base64": "…"}` for bytes that are no text, or `{"json": …}` for what is to be written as JSON. */
export type Content = string | EncodedContent | null

export type NewHeader = {
  "key": string
  "value"?: Content
}

/** A record to be written. */
export type NewRecord = {
  "key"?: Content
  "value": Content
  /** Names may repeat. Where none does, an object of values by names will do too. */
  "headers"?: (NewHeader)[] | {
    [name: string]: Content
  }
  /** Chosen by the key where it is left out. */
  "partition"?: number
  /** ms since 1970; now where it is left out; -1: none, as some producers give it. */
  "timestamp"?: number
  /** Passed over, so that records can be written as they were read. */
  "topic"?: string
  /** Passed over. */
  "offset"?: number
}

/** One record, or up to 1,000. */
export type NewRecords = NewRecord | (NewRecord)[]

/** The place of a record that was written. */
export type Receipt = {
  "partition": number
  "offset": number
  /** ms since 1970. */
  "timestamp": number
}

/** The records are on the disk: where each of them lies, in the order of the request. */
export type Receipts = {
  "records": (Receipt)[]
}

/** Bytes that are no text. */
export type StoredBytes = {
  "base64": string
}

/** Text, null, or `{"base64": "…"}` for bytes that are no text. */
export type StoredContent = string | StoredBytes | null

export type StoredHeader = {
  "key": string
  "value": StoredContent
}

/** A record as it is stored. It can be written again as it is. */
export type StoredRecord = {
  "topic": string
  "partition": number
  "offset": number
  /** ms since 1970; -1: its producer gave it none. */
  "timestamp": number
  "key": StoredContent
  "value": StoredContent
  "headers": (StoredHeader)[]
}

/** Records in the order of their partitions, and where the next ones begin. */
export type RecordPage = {
  "records": (StoredRecord)[]
  /** The `offset` or `cursor` of the next page. */
  "next": string
}

export type AccessRule = {
  /** The type of the resources. */
  "type": "topic" | "group" | "cluster" | "transactional-id" | "delegation-token" | "user" | "limit" | "counter" | "schedule" | "webhook" | "lock"
  /** Whether the name is meant as it is, or as the beginning of names. */
  "pattern": "literal" | "prefixed"
  /** The name of the resource, or how names begin. `*`, literally, means all of the type. */
  "name": string
  /** `User:NAME`, `User:*` for everybody, or `Role:NAME`. */
  "principal": string
  /** The address of clients, or `*`. */
  "host": string
  /** The operation, or `all`. */
  "operation": "all" | "read" | "write" | "create" | "delete" | "alter" | "describe" | "cluster-action" | "describe-configs" | "alter-configs" | "idempotent-write" | "create-tokens" | "describe-tokens" | "two-phase-commit"
  /** A rule that denies is stronger than any that allows. */
  "permission": "allow" | "deny"
}

/** Done */
export type AccessRulePage = {
  "rules": (AccessRule)[]
  /** The `cursor` of the next page; null: this is the last. */
  "next": string | null
}

export type NewAccessRule = {
  /** The type of the resources. */
  "type": "topic" | "group" | "cluster" | "transactional-id" | "delegation-token" | "user" | "limit" | "counter" | "schedule" | "webhook" | "lock"
  /** Whether the name is meant as it is, or as the beginning of names. */
  "pattern"?: "literal" | "prefixed"
  /** The name of the resource, or how names begin. `*`, literally, means all of the type. */
  "name": string
  /** `User:NAME`, `User:*` for everybody, or `Role:NAME`. */
  "principal": string
  /** The address of clients, or `*`. */
  "host"?: string
  /** The operation, or `all`. */
  "operation": "all" | "read" | "write" | "create" | "delete" | "alter" | "describe" | "cluster-action" | "describe-configs" | "alter-configs" | "idempotent-write" | "create-tokens" | "describe-tokens" | "two-phase-commit"
  /** A rule that denies is stronger than any that allows. */
  "permission"?: "allow" | "deny"
}

export type NewAccessRules = {
  "rules": (NewAccessRule)[]
}

/** Done */
export type AccessRules = {
  "rules": (AccessRule)[]
}

export type Role = {
  /** The name of the role. */
  "name": string
  "members": (string)[]
}

/** Done */
export type RolePage = {
  "roles": (Role)[]
  /** The `cursor` of the next page; null: this is the last. */
  "next": string | null
}

/** Done */
export type RoleName = {
  /** The name of the role. */
  "name": string
}

/** Done */
export type RoleMember = {
  /** The name of the role. */
  "role": string
  /** The name of the user. */
  "user": string
}

/** An operation that the key has, where its owner has it. */
export type ApiKeyRight = {
  /** The type of the resources. */
  "type": "topic" | "group" | "cluster" | "transactional-id" | "delegation-token" | "user" | "limit" | "counter" | "schedule" | "webhook" | "lock"
  /** Whether the name is meant as it is, or as the beginning of names. */
  "pattern"?: "literal" | "prefixed"
  /** The name of the resource, or how names begin. `*`, literally, means all of the type. */
  "name": string
  /** The operation, or `all`. */
  "operation": "all" | "read" | "write" | "create" | "delete" | "alter" | "describe" | "cluster-action" | "describe-configs" | "alter-configs" | "idempotent-write" | "create-tokens" | "describe-tokens" | "two-phase-commit"
}

/** An API key. */
export type ApiKey = {
  /** The name of the key, which is no secret. */
  "id": string
  /** The user for whom it acts. */
  "owner": string
  /** What the key is for. */
  "description": string
  /** When it was made. */
  "created": string
  /** When it counts no more; null: it has no end. */
  "expires": string | null
  /** The part of the rights of its owner that it has; all of them if not said. */
  "scope"?: (ApiKeyRight)[]
}

/** API keys. */
export type ApiKeys = {
  /** The newest first. */
  "keys": (ApiKey)[]
}

/** The terms of an API key. */
export type NewApiKey = {
  /** The user for whom it acts; whoever asks, if not said. */
  "owner"?: string
  /** What the key is for. */
  "description"?: string
  /** The time for which it counts; for ever if not said. */
  "expires_in_ms"?: number
  /** The part of the rights of its owner that it has; all of them if not said. */
  "scope"?: (ApiKeyRight)[]
}

/** An API key that was made. */
export type MadeApiKey = {
  /** The name of the key, which is no secret. */
  "id": string
  /** The user for whom it acts. */
  "owner": string
  /** What the key is for. */
  "description": string
  /** When it was made. */
  "created": string
  /** When it counts no more; null: it has no end. */
  "expires": string | null
  /** The part of the rights of its owner that it has; all of them if not said. */
  "scope"?: (ApiKeyRight)[]
  /** The key itself. It is shown in this answer alone. */
  "key": string
}

export type CutWish = {
  /** Leave out partitions that have had no leader for some seconds. Those of internal topics never are. */
  "partial"?: boolean
}

export type CutPartition = {
  "topic": string
  /** As Kafka prints it: base64url. */
  "topicId": string
  /** The number of the partition. */
  "partition": number
  /** The broker that led it. */
  "leader": number
  /** The epoch of that leader. */
  "leaderEpoch": number
  /** The first offset that is in the cut. */
  "startOffset": number
  /** The first offset that is not. */
  "endOffset": number
}

export type LeftOutPartition = {
  "topic": string
  /** As Kafka prints it: base64url. */
  "topicId": string
  /** The number of the partition. */
  "partition": number
}

/** A moment of the whole cluster. What is in it is as if all brokers had lost their power at once. */
export type Cut = {
  "clusterId": string
  /** When it was taken, in ms since 1970. */
  "takenAtMs": number
  /** The longest time, in ms, for which a broker acknowledged nothing. */
  "heldMs": number
  "partitions": (CutPartition)[]
  /** The partitions that had no leader: none, unless `partial` allows that. */
  "leftOut": (LeftOutPartition)[]
}

export type Compaction = {
  /** As Kafka prints it: base64url. */
  "topicId": string
  /** The number of the partition. */
  "partition": number
  /** The epoch of the leader that says so. */
  "leaderEpoch": number
  /** No record from this offset on has made an earlier one go. */
  "compactedTo": number
}

/** Done */
export type Compactions = {
  "partitions": (Compaction)[]
}

/** What came of its checks since its machine began. */
export type LimitCounts = {
  /** Checks that were allowed. */
  "allowed": number
  /** Those of them after which less than a fifth was left. */
  "near": number
  /** Checks that were refused. */
  "refused": number
  /** Checks that it would have refused, were it not in the shadow. */
  "shadow": number
  /** Keys whose use is kept. */
  "keys": number
  /** Keys that had to make room for others. */
  "evicted": number
}

/** The limit, with its counts. */
export type CountedLimit = {
  /** The name, as in the path. */
  "name": string
  /** `token_bucket` if not said. */
  "algorithm"?: "token_bucket" | "gcra" | "fixed_window" | "sliding_log" | "sliding_counter" | "concurrency"
  /** The most that may be used in a window, or at once. */
  "limit": number
  /** A length such as `10s` or `1m`; for `fixed_window` also `day` to `year`. */
  "window"?: string
  /** The time zone of such a day, by its IANA name. */
  "zone"?: string
  /** The most that a bucket lets pass at once. */
  "burst"?: number
  /** The number of parts of a `sliding_counter`; 60 if not said. */
  "parts"?: number
  /** Of a `sliding_counter`; `interpolate` if not said. */
  "rounding"?: "interpolate" | "conservative"
  /** Of `concurrency`: a length after which a place is free again. */
  "lease"?: string
  /** The descriptors that it counts, with `*` for any text. */
  "match"?: {
    [name: string]: string
  }
  /** The names of limits that do not count what this one counts. */
  "instead_of"?: (string)[]
  /** The share of the limit that a priority can use up. */
  "shares"?: {
    [name: string]: number
  }
  /** True: it refuses nobody, and counts whom it would have refused. */
  "shadow"?: boolean
  /** The topic that is told each second whom it refused, or nearly. */
  "events"?: string
  /** The answer where the limiter cannot be asked; `allow` if not said. */
  "on_error"?: "allow" | "deny"
  /** Who decides about checks; `strict` if not said. */
  "mode"?: "strict" | "leased" | "eventual"
  /** A length, within which brokers tell what they let pass by themselves. */
  "sync"?: string
  /** The most keys whose use is kept; 100,000 if not said. */
  "keys"?: number
  "counts": LimitCounts
}

/** All limits of the domain. */
export type LimitList = {
  "limits": (CountedLimit)[]
}

/** A limit; docs/guides/rate-limiting.md tells more. */
export type LimitDefinition = {
  /** The name, as in the path. */
  "name"?: string
  /** `token_bucket` if not said. */
  "algorithm"?: "token_bucket" | "gcra" | "fixed_window" | "sliding_log" | "sliding_counter" | "concurrency"
  /** The most that may be used in a window, or at once. */
  "limit": number
  /** A length such as `10s` or `1m`; for `fixed_window` also `day` to `year`. */
  "window"?: string
  /** The time zone of such a day, by its IANA name. */
  "zone"?: string
  /** The most that a bucket lets pass at once. */
  "burst"?: number
  /** The number of parts of a `sliding_counter`; 60 if not said. */
  "parts"?: number
  /** Of a `sliding_counter`; `interpolate` if not said. */
  "rounding"?: "interpolate" | "conservative"
  /** Of `concurrency`: a length after which a place is free again. */
  "lease"?: string
  /** The descriptors that it counts, with `*` for any text. */
  "match"?: {
    [name: string]: string
  }
  /** The names of limits that do not count what this one counts. */
  "instead_of"?: (string)[]
  /** The share of the limit that a priority can use up. */
  "shares"?: {
    [name: string]: number
  }
  /** True: it refuses nobody, and counts whom it would have refused. */
  "shadow"?: boolean
  /** The topic that is told each second whom it refused, or nearly. */
  "events"?: string
  /** The answer where the limiter cannot be asked; `allow` if not said. */
  "on_error"?: "allow" | "deny"
  /** Who decides about checks; `strict` if not said. */
  "mode"?: "strict" | "leased" | "eventual"
  /** A length, within which brokers tell what they let pass by themselves. */
  "sync"?: string
  /** The most keys whose use is kept; 100,000 if not said. */
  "keys"?: number
}

/** The limit. */
export type Limit = {
  /** The name, as in the path. */
  "name": string
  /** `token_bucket` if not said. */
  "algorithm"?: "token_bucket" | "gcra" | "fixed_window" | "sliding_log" | "sliding_counter" | "concurrency"
  /** The most that may be used in a window, or at once. */
  "limit": number
  /** A length such as `10s` or `1m`; for `fixed_window` also `day` to `year`. */
  "window"?: string
  /** The time zone of such a day, by its IANA name. */
  "zone"?: string
  /** The most that a bucket lets pass at once. */
  "burst"?: number
  /** The number of parts of a `sliding_counter`; 60 if not said. */
  "parts"?: number
  /** Of a `sliding_counter`; `interpolate` if not said. */
  "rounding"?: "interpolate" | "conservative"
  /** Of `concurrency`: a length after which a place is free again. */
  "lease"?: string
  /** The descriptors that it counts, with `*` for any text. */
  "match"?: {
    [name: string]: string
  }
  /** The names of limits that do not count what this one counts. */
  "instead_of"?: (string)[]
  /** The share of the limit that a priority can use up. */
  "shares"?: {
    [name: string]: number
  }
  /** True: it refuses nobody, and counts whom it would have refused. */
  "shadow"?: boolean
  /** The topic that is told each second whom it refused, or nearly. */
  "events"?: string
  /** The answer where the limiter cannot be asked; `allow` if not said. */
  "on_error"?: "allow" | "deny"
  /** Who decides about checks; `strict` if not said. */
  "mode"?: "strict" | "leased" | "eventual"
  /** A length, within which brokers tell what they let pass by themselves. */
  "sync"?: string
  /** The most keys whose use is kept; 100,000 if not said. */
  "keys"?: number
}

export type TopKey = {
  "key": string
  /** The sum of the costs that were allowed. */
  "used": number
  /** The sum of the costs that were refused. */
  "refused": number
}

/** The keys that use most of a limit. */
export type TopKeys = {
  "name": string
  /** The time that it tells of: one to two minutes. */
  "over_ms": number
  /** At most 400, the first of them first. */
  "keys": (TopKey)[]
}

export type CheckLevel = {
  "name": string
  /** Whom it counts; without one all are counted together. */
  "key"?: string
}

/** One check. It names its limits by `name`, `levels` or `descriptor`. */
export type Check = {
  /** The name of a limit. */
  "name"?: string
  /** Whom it counts; without one all are counted together. */
  "key"?: string
  /** Several limits: all are charged, or none. */
  "levels"?: (CheckLevel)[]
  /** Texts by name: all limits count it whose `match` it has. */
  "descriptor"?: {
    [name: string]: string
  }
  /** 1 if not said; 0 only looks. */
  "cost"?: number
  /** A name that the `shares` of limits know. */
  "priority"?: string
  /** `check` if not said; `block` goes with `for`, `release` with `lease`. */
  "action"?: "check" | "refund" | "penalty" | "reset" | "block" | "release"
  /** The length of a block, such as `10m`. */
  "for"?: string
  /** What a check was answered as its lease. */
  "lease"?: string
}

export type GubernatorRequest = {
  "name": string
  "uniqueKey"?: string
  "hits"?: number
  "behavior"?: number
  [name: string]: unknown
}

/** Those of gubernator’s GetRateLimits. */
export type GubernatorRequests = {
  "requests": (GubernatorRequest)[]
}

/** What is to be checked. */
export type Checks = Check | (Check)[] | GubernatorRequests

/** The result of a check. */
export type CheckResult = {
  "allowed": boolean
  /** The limit that is closest to its end. */
  "name"?: string | null
  "limit"?: number | null
  /** null: there is no end to it. */
  "remaining"?: number | null
  /** ms until more is left than now. */
  "reset_ms"?: number
  /** null: it will never be allowed. */
  "retry_after_ms"?: number | null
  /** The limits that refuse. */
  "refused_by"?: (string)[]
  /** The place in a limit of `concurrency`, for `release`. */
  "lease"?: string
  /** Why the limiter could not be asked. */
  "error"?: string
}

/** The result of one of several checks; where its limit is not there, `error` alone. */
export type ListedResult = {
  "allowed"?: boolean
  /** The limit that is closest to its end. */
  "name"?: string | null
  "limit"?: number | null
  /** null: there is no end to it. */
  "remaining"?: number | null
  /** ms until more is left than now. */
  "reset_ms"?: number
  /** null: it will never be allowed. */
  "retry_after_ms"?: number | null
  /** The limits that refuse. */
  "refused_by"?: (string)[]
  /** The place in a limit of `concurrency`, for `release`. */
  "lease"?: string
  /** Why the limiter could not be asked. */
  "error"?: string
}

/** The answer to several checks, in their order. */
export type ListedResults = {
  "results": (ListedResult)[]
}

export type GubernatorResponse = {
  "status"?: "UNDER_LIMIT" | "OVER_LIMIT"
  "limit"?: string
  "remaining"?: string
  "reset_time"?: string
  "error"?: string
}

/** The answer to gubernator’s requests. */
export type GubernatorResponses = {
  "responses": (GubernatorResponse)[]
}

/** What came of it. */
export type CheckAnswer = CheckResult | ListedResults | GubernatorResponses

/** A limit refuses it: a problem, with the result. */
export type Refusal = {
  "title": string
  "type": string
  "status": number
  "violated-policies"?: (string)[]
  "allowed": boolean
  /** The limit that is closest to its end. */
  "name"?: string | null
  "limit"?: number | null
  /** null: there is no end to it. */
  "remaining"?: number | null
  /** ms until more is left than now. */
  "reset_ms"?: number
  /** null: it will never be allowed. */
  "retry_after_ms"?: number | null
  /** The limits that refuse. */
  "refused_by"?: (string)[]
  /** The place in a limit of `concurrency`, for `release`. */
  "lease"?: string
  /** Why the limiter could not be asked. */
  "error"?: string
}

export type DescriptorEntry = {
  "key"?: string
  "value"?: string
}

export type RateLimitDescriptor = {
  "entries"?: (DescriptorEntry)[]
  /** The hits of this descriptor, which count whatever is left; 0 only looks. */
  "hitsAddend"?: number
  /** Whether the hits are given back. */
  "isNegativeHits"?: boolean
}

export type RateLimitRequest = {
  /** The domain of the limits. */
  "domain"?: string
  /** Each is checked by itself against all limits whose `match` it has. */
  "descriptors"?: (RateLimitDescriptor)[]
  /** The hits that are added; 1 if not said, or 0. */
  "hitsAddend"?: number
}

export type CurrentLimit = {
  "requestsPerUnit": number
  "unit"?: "SECOND" | "MINUTE" | "HOUR" | "DAY" | "WEEK" | "MONTH" | "YEAR"
  "name": string
  "unitMultiplier"?: number
}

export type DescriptorStatus = {
  "code": "OK" | "OVER_LIMIT"
  "currentLimit"?: CurrentLimit
  "limitRemaining"?: number
  /** A number of seconds, such as `0.1s`. */
  "durationUntilReset"?: string
}

/** Envoy's RateLimitResponse. */
export type RateLimitResponse = {
  "overallCode": "OK" | "OVER_LIMIT"
  /** One for each descriptor. */
  "statuses": (DescriptorStatus)[]
}

/** The settings of a namespace of counters. */
export type CounterSettings = {
  /** True: of each counter it is kept what was added when, from its first addition on. */
  "windows"?: boolean
  /** The time zone in which the days of windows begin, by its IANA name; UTC if not said. */
  "zone"?: string
  /** A length such as `30d`: a counter that was not changed for so long is deleted. */
  "ttl"?: string
  /** A length such as `30d`: what requests add is kept for so long at least, for recounts. */
  "history_retention"?: string
}

export type CounterNamespace = {
  /** The namespace of the counters: letters, digits, dots, hyphens, underscores. */
  "name": string
  /** How many there are. */
  "counters": number
  "settings"?: CounterSettings
}

/** A page of namespaces, those with settings and no counters too. */
export type NamespacePage = {
  /** In the order of their names. */
  "namespaces": (CounterNamespace)[]
  /** The `cursor` of the next page; null: this is the last. */
  "next": string | null
}

/** An addition to one counter, which is made where it is not there. */
export type Addition = {
  /** The name of the counter. */
  "name": string
  /** What is added, also below 0; 1 if not said. One of more than 15 digits is sent as a text. */
  "by"?: number | string
  /** True: the new value is in the answer. */
  "get"?: boolean
}

/** What is to be added. */
export type Additions = Addition | (Addition)[]

/** What came of an addition. */
export type Added = {
  /** The name of the counter. */
  "name": string
  /** The new value, where it was asked for. */
  "value"?: string
  /** Why it was not counted; of a list only. */
  "error"?: string
}

/** The answer to a list, in its order. */
export type AddedList = {
  "results": (Added)[]
}

/** What came of it. */
export type AdditionAnswer = Added | AddedList

/** The counter. */
export type Counter = {
  /** The name of the counter. */
  "name": string
  /** A whole number of 64 bits with a sign, as a text: not every JSON reader keeps so many digits. */
  "value": string
}

/** A page of counters. */
export type CounterPage = {
  /** In the order of their names. */
  "counters": (Counter)[]
  /** The `cursor` of the next page; null: this is the last. */
  "next": string | null
}

/** What was added in the window that was asked for. */
export type WindowSum = {
  /** The sum of what was added since then. */
  "value": string
  /** ms since 1970. */
  "since_ms": number
}

/** The counter. */
export type ShownCounter = {
  /** The name of the counter. */
  "name": string
  /** A whole number of 64 bits with a sign, as a text: not every JSON reader keeps so many digits. */
  "value": string
  "window"?: WindowSum
  /** Of a topic that is counted, for each partition: all before this offset is counted. */
  "as_of_offset"?: (number)[]
  /** The age of the oldest record there that is not counted yet; null: nobody could say. */
  "lag_ms"?: number | null
}

/** What came of it. */
export type ElementsAdded = {
  /** The name of the counter. */
  "name": string
  /** False: as far as the counter knows, it has had all of them. */
  "changed": boolean
}

/** The different elements of the window that was asked for. */
export type UniquesWindow = {
  /** The number of those that were added since then, within some 1.6 %. */
  "uniques": number
  /** ms since 1970. */
  "since_ms": number
}

/** The number of different elements. */
export type Uniques = {
  /** The name of the counter. */
  "name": string
  /** The number of different elements, within some 0.8 %, and nearly exact up to 3,000. */
  "uniques": number
  "window"?: UniquesWindow
  /** Of a topic that is counted, for each partition: all before this offset is counted. */
  "as_of_offset"?: (number)[]
  /** The age of the oldest record there that is not counted yet; null: nobody could say. */
  "lag_ms"?: number | null
}

export type RepeatedItem = {
  /** A text without control characters. */
  "item": string
  /** How often it is added; 1 if not said. */
  "by"?: number
}

/** A text, or an object that says how often it is added. */
export type NewItem = string | RepeatedItem

/** They were added. */
export type AddedTo = {
  /** The name of the counter. */
  "name": string
}

export type TopItem = {
  /** A text without control characters. */
  "item": string
  /** How often it was added, at most. */
  "count": number
  /** It may have been so many less. */
  "error": number
}

/** The items that were added most. */
export type Top = {
  /** The name of the counter. */
  "name": string
  /** The first was added most. */
  "top": (TopItem)[]
  /** Of a topic that is counted, for each partition: all before this offset is counted. */
  "as_of_offset"?: (number)[]
  /** The age of the oldest record there that is not counted yet; null: nobody could say. */
  "lag_ms"?: number | null
}

export type Quantile = {
  /** The share. */
  "q": number
  /** The value that such a share of all does not exceed, within 1 %; null: there are none. */
  "value": number | null
}

/** How the values are spread. */
export type Quantiles = {
  /** The name of the counter. */
  "name": string
  /** The number of values. */
  "count": number
  /** In the order in which they were asked for. */
  "quantiles": (Quantile)[]
  /** Of a topic that is counted, for each partition: all before this offset is counted. */
  "as_of_offset"?: (number)[]
  /** The age of the oldest record there that is not counted yet; null: nobody could say. */
  "lag_ms"?: number | null
}

/** What one cluster has added to a counter. */
export type CounterPart = {
  /** A larger one begins again with nothing: the counter was reset. */
  "epoch": number
  /** The sum of what was added above 0. */
  "up": string
  /** The sum of what was added below 0, without its sign. */
  "down": string
}

/** The parts of the counter. */
export type CounterParts = {
  /** The name of the counter. */
  "name": string
  "own": CounterPart
  /** Those that were brought in, by the names of their origins. */
  "imported": {
    [name: string]: CounterPart
  }
}

/** The own part of the counter at another cluster. */
export type ImportedPart = {
  /** The cluster that it is from, always by the same name. */
  "origin": string
  /** A larger one begins again with nothing: the counter was reset. */
  "epoch": number
  /** The sum of what was added above 0. */
  "up": string
  /** The sum of what was added below 0, without its sign. */
  "down": string
}

/** Somebody who holds a lock. */
export type LockHolder = {
  /** The fencing token: larger than that of whoever had the lock before. */
  "token": number
  /** Who holds it, for others to see. */
  "owner": string
  /** Whatever others should know of the owner, such as its address. */
  "data": string
  /** The most that may hold it at a time, this one among them. */
  "limit": number
  /** The time after which it is lost unless it is renewed. */
  "ttl_ms": number
  /** The time that passes, once it was lost, before others have it. */
  "delay_ms": number
  /** The time that is left if it is not renewed. */
  "expires_in_ms": number
}

/** A lock, and who holds it. */
export type Lock = {
  /** The name of the lock: up to 200 letters, digits, dots, hyphens, underscores. */
  "name": string
  /** Those who hold it, the first one first; none: it is free. */
  "holders": (LockHolder)[]
  /** The number of requests that wait for it. */
  "waiting": number
}

/** Done */
export type LockPage = {
  /** In the order of their names. */
  "locks": (Lock)[]
  /** The `cursor` of the next page; null: this is the last. */
  "next": string | null
}

export type LockRequest = {
  /** Who holds it, for others to see. */
  "owner"?: string
  /** Whatever others should know of the owner, such as its address. */
  "data"?: string
  /** The time after which it is lost unless it is renewed. */
  "ttl_ms"?: number
  /** The time that passes, once it was lost, before others have it. */
  "delay_ms"?: number
  /** The most that may hold it at a time, this one among them. */
  "limit"?: number
  /** The time to wait for it while others hold it. */
  "wait_ms"?: number
}

/** A lock that was given to whoever asks. */
export type HeldLock = {
  /** The name of the lock: up to 200 letters, digits, dots, hyphens, underscores. */
  "name": string
  /** The fencing token: larger than that of whoever had the lock before. */
  "token": number
  /** The time that is left if it is not renewed. */
  "expires_in_ms": number
}

/** Done */
export type ReleasedLock = {
  /** The name of the lock: up to 200 letters, digits, dots, hyphens, underscores. */
  "name": string
  /** The fencing token: larger than that of whoever had the lock before. */
  "token": number
}

export type LockRenewal = {
  /** The fencing token: larger than that of whoever had the lock before. */
  "token": number
}

/** A record that waits. */
export type WaitingRecord = {
  /** The `schedule-id` that the record has brought, or else its partition and offset, as `0-17`. */
  "schedule_id": string
  "partition": number
  "offset": number
  /** When it is due. */
  "scheduled_for": string
}

/** A page of records that wait. */
export type DelayedPage = {
  /** The number of records that wait in the topic. */
  "waiting": number
  /** In the order of their partitions and offsets. */
  "records": (WaitingRecord)[]
  /** The `cursor` of the next page; null: this is the last. */
  "next": string | null
}

/** It waits no longer. */
export type CancelledRecord = {
  /** The `schedule-id` that the record has brought, or else its partition and offset, as `0-17`. */
  "schedule_id": string
}

/** What becomes of runs that could not be in time. */
export type Misfire = {
  /** Which runs are made good that could not be in time; `fire_once`, the last one, if not said. */
  "policy"?: "fire_once" | "fire_all" | "skip" | "window"
  /** With `window`: those that are late by no more than this; a year if not said. */
  "window_ms"?: number
  /** The most that are made good, the newest ones; 100 if not said. */
  "max"?: number
}

/** The topic that each run writes a record to, the webhook that gets it, or the worker that does it. */
export type ScheduleTarget = {
  /** Each run writes a record to it. */
  "topic"?: string
  /** Each run sends a record to the webhook of this name. */
  "webhook"?: string
  /** Each run is done by one of those who ask for runs under this name. */
  "worker"?: string
  /** With `topic`: a run is over when whoever has read its record says so, and is written again after so long. */
  "lease_ms"?: number
  "key"?: string | null
  "value"?: string | null
  /** Beside those that tell of the run. */
  "headers"?: {
    [name: string]: string
  }
}

/** The tries of a run that a worker does. */
export type Retry = {
  /** The most tries of a run; 3 if not said. */
  "attempts"?: number
  /** The pause behind the first try, which doubles with each; 10 seconds if not said. */
  "delay_ms"?: number
  /** The longest pause; an hour if not said. */
  "delay_max_ms"?: number
}

/** A schedule, and how its run has to end. */
export type Dependency = {
  /** The name of the schedule: up to 200 letters, digits, dots, hyphens, underscores. */
  "id": string
  /** `success` if not said. */
  "on"?: "success" | "failure" | "completion"
}

/** The schedules after whose runs it runs, for the same time: after all of them, or after the first. */
export type Dependencies = {
  "all"?: (Dependency)[]
  "any"?: (Dependency)[]
}

/** How far a schedule has come. */
export type ScheduleState = {
  "paused": boolean
  /** The time for which it runs next; null: there is none. */
  "next": string | null
  /** When that run is due: `next` and its jitter. */
  "due": string | null
  /** The last time for which it ran. */
  "last": string | null
  /** The runs that there were. */
  "runs": number
  /** The runs that were left out: they could not be in time, or the one before was not over. */
  "missed": number
  /** The past time that is run next; null: none is to be. */
  "backfill": string | null
  /** The reason why a run that is due waits; null: none does. */
  "waits_for": string | null
}

/** A schedule, and how far it has come. */
export type Schedule = {
  /** The name of the schedule: up to 200 letters, digits, dots, hyphens, underscores. */
  "id": string
  /** A pattern of cron, `@daily`, `@every 90m`, `@at 2026-12-24T18:00:00Z` or `@manually`. */
  "pattern": string
  /** The time zone of the pattern, such as `Europe/Berlin`; UTC if not said. */
  "zone"?: string
  /** What happens to times that clocks leave out or show twice; `vixie` if not said. */
  "dst"?: "vixie" | "skip" | "literal"
  /** Each run is late by less than this. */
  "jitter_ms"?: number
  /** Patterns and dates at which nothing runs. */
  "exclude"?: (string)[]
  /** Nothing runs before it. */
  "start"?: string
  /** Nothing runs from then on. */
  "end"?: string
  /** So many runs, from `start` on. */
  "limit"?: number
  "misfire"?: Misfire
  "target": ScheduleTarget
  /** What happens to a run that begins while the one before is not over; `skip` if not said. */
  "overlap"?: "skip" | "buffer_one" | "buffer_all" | "cancel_other" | "terminate_other" | "allow_all"
  /** Workers get runs of a higher one first; 0 if not said. */
  "priority"?: number
  "retry"?: Retry
  /** The time in which a run has to be over, from when workers may have it. */
  "deadline_ms"?: number
  "depends_on"?: Dependencies
  /** The topic for runs that have failed for good. */
  "dead_letter"?: string
  "state": ScheduleState
}

/** A page of schedules. */
export type SchedulePage = {
  /** In the order of their names. */
  "schedules": (Schedule)[]
  /** The `cursor` of the next page; null: this is the last. */
  "next": string | null
}

/** A schedule and its name. */
export type NamedSchedule = {
  /** The name of the schedule: up to 200 letters, digits, dots, hyphens, underscores. */
  "id": string
  /** A pattern of cron, `@daily`, `@every 90m`, `@at 2026-12-24T18:00:00Z` or `@manually`. */
  "pattern": string
  /** The time zone of the pattern, such as `Europe/Berlin`; UTC if not said. */
  "zone"?: string
  /** What happens to times that clocks leave out or show twice; `vixie` if not said. */
  "dst"?: "vixie" | "skip" | "literal"
  /** Each run is late by less than this. */
  "jitter_ms"?: number
  /** Patterns and dates at which nothing runs. */
  "exclude"?: (string)[]
  /** Nothing runs before it. */
  "start"?: string
  /** Nothing runs from then on. */
  "end"?: string
  /** So many runs, from `start` on. */
  "limit"?: number
  "misfire"?: Misfire
  "target": ScheduleTarget
  /** What happens to a run that begins while the one before is not over; `skip` if not said. */
  "overlap"?: "skip" | "buffer_one" | "buffer_all" | "cancel_other" | "terminate_other" | "allow_all"
  /** Workers get runs of a higher one first; 0 if not said. */
  "priority"?: number
  "retry"?: Retry
  /** The time in which a run has to be over, from when workers may have it. */
  "deadline_ms"?: number
  "depends_on"?: Dependencies
  /** The topic for runs that have failed for good. */
  "dead_letter"?: string
  /** Passed over, so that a schedule can be put as it was read. */
  "state"?: {
    [name: string]: unknown
  }
}

/** Schedules that are made or changed together, or not at all. */
export type NewSchedules = {
  "schedules": (NamedSchedule)[]
}

/** Schedules as they are now. */
export type Schedules = {
  "schedules": (Schedule)[]
}

/** When something runs, and what that is. */
export type NewSchedule = {
  /** Passed over: the path names it. */
  "id"?: string
  /** A pattern of cron, `@daily`, `@every 90m`, `@at 2026-12-24T18:00:00Z` or `@manually`. */
  "pattern": string
  /** The time zone of the pattern, such as `Europe/Berlin`; UTC if not said. */
  "zone"?: string
  /** What happens to times that clocks leave out or show twice; `vixie` if not said. */
  "dst"?: "vixie" | "skip" | "literal"
  /** Each run is late by less than this. */
  "jitter_ms"?: number
  /** Patterns and dates at which nothing runs. */
  "exclude"?: (string)[]
  /** Nothing runs before it. */
  "start"?: string
  /** Nothing runs from then on. */
  "end"?: string
  /** So many runs, from `start` on. */
  "limit"?: number
  "misfire"?: Misfire
  "target": ScheduleTarget
  /** What happens to a run that begins while the one before is not over; `skip` if not said. */
  "overlap"?: "skip" | "buffer_one" | "buffer_all" | "cancel_other" | "terminate_other" | "allow_all"
  /** Workers get runs of a higher one first; 0 if not said. */
  "priority"?: number
  "retry"?: Retry
  /** The time in which a run has to be over, from when workers may have it. */
  "deadline_ms"?: number
  "depends_on"?: Dependencies
  /** The topic for runs that have failed for good. */
  "dead_letter"?: string
  /** Passed over, so that a schedule can be put as it was read. */
  "state"?: {
    [name: string]: unknown
  }
}

/** A run that is to come. */
export type NextRun = {
  "run_id": string
  /** A time such as `2026-12-24T18:00:00Z`. */
  "scheduled_for": string
  /** That time and its jitter. */
  "due": string
}

/** The next runs of a schedule, as things stand. */
export type NextRuns = {
  "runs": (NextRun)[]
}

/** A run that was asked for. */
export type TriggeredRun = {
  /** The id of the run, which its record has too. */
  "run_id": string
}

/** Past times. */
export type Backfill = {
  /** The first time. */
  "start": string
  /** Nothing runs from then on, or from now on. */
  "end": string
}

/** Runs for past times, which begin now. */
export type BackfilledRuns = {
  /** The runs that there will be. */
  "runs": number
}

/** A run of a schedule. */
export type Run = {
  "run_id": string
  /** The name of the schedule: up to 200 letters, digits, dots, hyphens, underscores. */
  "schedule_id": string
  /** The time for which it runs. */
  "scheduled_for": string
  /** When it was fired. */
  "fired_at": string
  "state": "buffered" | "available" | "running" | "retrying" | "completed" | "failed" | "cancelled"
  /** When it was over; null: it is not. */
  "ended_at": string | null
  /** The number of times that it was begun. */
  "attempt": number
  /** The worker who has it, or had it last. */
  "owner": string
  /** What went wrong the last time. */
  "error": string | null
  /** True: whoever has it is to stop. */
  "stopping": boolean
}

/** A page of runs. */
export type RunPage = {
  /** By the names of their schedules, the last one of each first. */
  "runs": (Run)[]
  /** The `cursor` of the next page; null: this is the last. */
  "next": string | null
}

/** A worker that asks for a run. */
export type TakeRun = {
  /** Who has it, for others to see. */
  "owner"?: string
  /** The time after which it is lost unless it is renewed. */
  "lease_ms"?: number
  /** The time to wait where there is none. */
  "wait_ms"?: number
}

/** A run that is to be done; null: there is none now. */
export type TakenRun = {
  "run_id": string
  "schedule_id": string
  /** The time for which it runs. */
  "scheduled_for": string
  /** The number of this try. */
  "attempt": number
  /** The fencing token: larger than that of whoever had any run before. */
  "token": number
  /** The `value` of the target. */
  "value": string | null
  "headers": {
    [name: string]: string
  }
} | null

/** A run for a worker, if there is one. */
export type Taken = {
  "run": TakenRun
}

/** The token by which a worker has a run. */
export type HeldRun = {
  /** The fencing token: larger than that of whoever had any run before. */
  "token": number
}

/** The token by which a worker has a run, and what went wrong. */
export type FailedRun = {
  /** The fencing token: larger than that of whoever had any run before. */
  "token": number
  "error"?: string
}

/** A condition about either a header or a path. All that it says has to be so. One about a path never holds where a record is no JSON, or over 1 MiB. */
export type WebhookCondition = {
  /** It is about the last header with this name. */
  "header"?: string
  /** It is about the value there, such as `$.data.items[0].id`, in the JSON of a record. */
  "path"?: string
  /** It is one of these. */
  "in"?: (unknown)[]
  /** It is none of these, or not there. */
  "not_in"?: (unknown)[]
  /** It is there; with `false`: it is not. */
  "exists"?: boolean
  /** It is a text that begins so. */
  "prefix"?: string
  /** It is a number, or a text that shows one, and not below this. */
  "at_least"?: number
  /** It is a number, or a text that shows one, and not above this. */
  "at_most"?: number
}

/** The most requests in a time. What has to wait uses up no attempt. */
export type WebhookRate = {
  /** The most requests in each window. */
  "limit": number
  /** A length such as `1s` or `1m`. */
  "window": string
  /** As docs/guides/rate-limiting.md tells of them; `token_bucket` if not said. */
  "algorithm"?: "token_bucket" | "gcra" | "fixed_window" | "sliding_log" | "sliding_counter"
  /** The most that go out at once. */
  "burst"?: number
  /** The time zone of a window such as `day`. */
  "zone"?: string
  /** The number of parts of a `sliding_counter`. */
  "parts"?: number
  /** Of a `sliding_counter`: `interpolate` or `conservative`. */
  "rounding"?: string
}

/** When failed deliveries are tried again. A receiver that sends Retry-After is left alone for so long. */
export type WebhookRetry = {
  /** The pause after each attempt but the last, so that there is one attempt more than pauses; as `profile` says if not said. */
  "schedule_ms"?: (number)[]
  /** `short`, the one if not said: again after 1, 2, 4, 8 and 16 seconds. `long`: after 5 seconds, 5 and 30 minutes, 2, 5, 10 and 10 hours. */
  "profile"?: "short" | "long"
  /** The share by which chance makes each pause shorter or longer; 0.2 if not said, and with 0 pauses are exact. */
  "jitter"?: number
}

/** When a receiver that fails is left alone; null: it never is. */
export type WebhookBreaker = {
  /** The share of failures among the last requests at which it opens; 0.5 if not said. */
  "failure_ratio"?: number
  /** So many of the last requests are looked at; 20 if not said. */
  "window"?: number
  /** It does not open before there were so many, and always when so many have failed one after the other; 10 if not said, `window` at most. */
  "min_requests"?: number
  /** The pause before one request is tried. It doubles each time that this one fails, up to ten times as long; 30 seconds if not said. */
  "open_ms"?: number
} | null

/** The certificates of both sides, where the receiver asks for one, or has one of its own. */
export type WebhookTls = {
  /** Shown to the receiver; PEM. */
  "certificate"?: string
  /** The key of the certificate; PEM. It is never shown, and stays while the certificate does. */
  "key"?: string
  /** The certificates by which that of the receiver is checked, in the place of the usual; PEM. */
  "authority"?: string
}

/** A secret by which deliveries are signed. */
export type WebhookSecret = {
  /** Its last characters. */
  "ends_with": string
  /** When it signs no more; null: it goes on. */
  "until": string | null
  /** The key (`whpk_…`) by which receivers check what a `whsk_…` signs; not where many are shown. */
  "public_key"?: string
}

/** How it does. */
export type WebhookState = {
  "status": "active" | "paused" | "disabled"
  /** Why nothing is sent: somebody has paused it, the receiver has answered 410, or it has failed for too long. */
  "reason": "paused" | "gone" | "failing" | null
  /** When that began. */
  "since": string | null
  /** There is nothing but failures since then; null: it is well. */
  "failing_since": string | null
  /** Topics of it that do not exist. It gets their records from the first one on, once they do. */
  "missing_topics": (string)[]
  /** Records of its topics that it had not come to two seconds ago; null but where one webhook is asked for. */
  "behind": number | null
  "breaker": "closed" | "open" | "half_open" | null
  /** Requests under way. */
  "sending": number
  /** Records that wait for room, for others, or for their next attempt. */
  "waiting": number
  /** Records that were delivered since its leader began. */
  "delivered": number
  /** Attempts that failed since then. */
  "failed": number
  /** Records that were given up since then. */
  "dead": number
}

/** A webhook, and how it does. */
export type Webhook = {
  /** The name of the webhook: up to 200 letters, digits, dots, hyphens, underscores. */
  "id": string
  /** Records are sent to it by POST. */
  "url": string
  /** The topics whose records it gets. One that is not there yet is read once it is. */
  "topics": (string)[]
  "description"?: string
  /** The place to begin at in topics that it has not read before; `latest` if not said: only what comes. */
  "starts_at"?: "latest" | "earliest"
  /** Only records of these types: `invoice.paid`, or `invoice.*` for all that begin so. The type is in the header `event-type` or `ce_type`, else in the member `type` of the JSON. All records if not said, or with `*`. */
  "event_types"?: (string)[]
  /** Only records for which all of these conditions hold; all records if not said. */
  "filter"?: (WebhookCondition)[]
  /** The members of the JSON that is sent, each with the path to its value in the record, such as `{"id": "$.data.id"}`. Values that are not there are left out. Records are sent as they are if not said. */
  "projection"?: {
    [name: string]: string
  }
  /** The form of the requests, and how they are signed; `standard` (Standard Webhooks) if not said. */
  "mode"?: "standard" | "github" | "stripe" | "cloudevents_binary" | "cloudevents_structured" | "raw"
  /** `envelope`: a JSON object around the value of the record; `as_is` if not said. */
  "body"?: "as_is" | "envelope"
  /** Further headers of each request. */
  "headers"?: {
    [name: string]: string
  }
  /** With the modes of CloudEvents: the receiver is asked by OPTIONS, when it is put, whether it wants events. */
  "handshake"?: boolean
  /** The records that wait until the one before is delivered or given up: those of the same `key`, of the same `partition`, or `none`, if not said. */
  "ordering"?: "none" | "key" | "partition"
  /** The most requests at a time; 10 if not said. */
  "concurrency"?: number
  "rate_limit"?: WebhookRate
  /** The time for each request and its answer; 15 seconds if not said. */
  "timeout_ms"?: number
  "retry"?: WebhookRetry
  "breaker"?: WebhookBreaker
  /** The most records that wait for another attempt, or behind one that does; 10,000 if not said. */
  "parked_max"?: number
  /** What happens then: all others `wait`, if not said, or what fails is a `dead_letter` at once. */
  "when_parked_full"?: "wait" | "dead_letter"
  /** The topic for what is given up; that of the record with `.dlq` behind it if not said. */
  "dead_letter"?: string
  /** It is disabled after nothing but failures for so long; 5 days if not said, null: never. */
  "disable_after_ms"?: number | null
  "tls"?: WebhookTls
  /** Signs from now on. One is made for a webhook that has none. It is shown in this answer alone. */
  "secret"?: string
  /** The newest first. */
  "secrets": (WebhookSecret)[]
  "state": WebhookState
}

/** A page of webhooks. */
export type WebhookPage = {
  /** In the order of their names. */
  "webhooks": (Webhook)[]
  /** The `cursor` of the next page; null: this is the last. */
  "next": string | null
}

/** A webhook and its name. */
export type NamedWebhook = {
  /** The name of the webhook: up to 200 letters, digits, dots, hyphens, underscores. */
  "id": string
  /** Records are sent to it by POST. */
  "url": string
  /** The topics whose records it gets. One that is not there yet is read once it is. */
  "topics": (string)[]
  "description"?: string
  /** The place to begin at in topics that it has not read before; `latest` if not said: only what comes. */
  "starts_at"?: "latest" | "earliest"
  /** Only records of these types: `invoice.paid`, or `invoice.*` for all that begin so. The type is in the header `event-type` or `ce_type`, else in the member `type` of the JSON. All records if not said, or with `*`. */
  "event_types"?: (string)[]
  /** Only records for which all of these conditions hold; all records if not said. */
  "filter"?: (WebhookCondition)[]
  /** The members of the JSON that is sent, each with the path to its value in the record, such as `{"id": "$.data.id"}`. Values that are not there are left out. Records are sent as they are if not said. */
  "projection"?: {
    [name: string]: string
  }
  /** The form of the requests, and how they are signed; `standard` (Standard Webhooks) if not said. */
  "mode"?: "standard" | "github" | "stripe" | "cloudevents_binary" | "cloudevents_structured" | "raw"
  /** `envelope`: a JSON object around the value of the record; `as_is` if not said. */
  "body"?: "as_is" | "envelope"
  /** Further headers of each request. */
  "headers"?: {
    [name: string]: string
  }
  /** With the modes of CloudEvents: the receiver is asked by OPTIONS, when it is put, whether it wants events. */
  "handshake"?: boolean
  /** The records that wait until the one before is delivered or given up: those of the same `key`, of the same `partition`, or `none`, if not said. */
  "ordering"?: "none" | "key" | "partition"
  /** The most requests at a time; 10 if not said. */
  "concurrency"?: number
  "rate_limit"?: WebhookRate
  /** The time for each request and its answer; 15 seconds if not said. */
  "timeout_ms"?: number
  "retry"?: WebhookRetry
  "breaker"?: WebhookBreaker
  /** The most records that wait for another attempt, or behind one that does; 10,000 if not said. */
  "parked_max"?: number
  /** What happens then: all others `wait`, if not said, or what fails is a `dead_letter` at once. */
  "when_parked_full"?: "wait" | "dead_letter"
  /** The topic for what is given up; that of the record with `.dlq` behind it if not said. */
  "dead_letter"?: string
  /** It is disabled after nothing but failures for so long; 5 days if not said, null: never. */
  "disable_after_ms"?: number | null
  "tls"?: WebhookTls
  /** Signs from now on. One is made for a webhook that has none. It is shown in this answer alone. */
  "secret"?: string
  /** Passed over, so that a webhook can be put as it was read. */
  "secrets"?: (unknown)[]
  /** Passed over too. */
  "state"?: {
    [name: string]: unknown
  }
}

/** Webhooks that are made or changed, each by itself. */
export type NewWebhooks = {
  "webhooks": (NamedWebhook)[]
}

/** The outcome of one. */
export type PutWebhook = {
  /** The name of the webhook: up to 200 letters, digits, dots, hyphens, underscores. */
  "id": string
  /** The status that a PUT of it alone would have had. */
  "status": number
  "webhook"?: Webhook
  /** The reason why it was not put. */
  "detail"?: string
}

/** The outcome of each. */
export type PutWebhooks = {
  /** In the order of the request. */
  "webhooks": (PutWebhook)[]
}

/** Where records are sent, and which. */
export type NewWebhook = {
  /** Passed over: the path names it. */
  "id"?: string
  /** Records are sent to it by POST. */
  "url": string
  /** The topics whose records it gets. One that is not there yet is read once it is. */
  "topics": (string)[]
  "description"?: string
  /** The place to begin at in topics that it has not read before; `latest` if not said: only what comes. */
  "starts_at"?: "latest" | "earliest"
  /** Only records of these types: `invoice.paid`, or `invoice.*` for all that begin so. The type is in the header `event-type` or `ce_type`, else in the member `type` of the JSON. All records if not said, or with `*`. */
  "event_types"?: (string)[]
  /** Only records for which all of these conditions hold; all records if not said. */
  "filter"?: (WebhookCondition)[]
  /** The members of the JSON that is sent, each with the path to its value in the record, such as `{"id": "$.data.id"}`. Values that are not there are left out. Records are sent as they are if not said. */
  "projection"?: {
    [name: string]: string
  }
  /** The form of the requests, and how they are signed; `standard` (Standard Webhooks) if not said. */
  "mode"?: "standard" | "github" | "stripe" | "cloudevents_binary" | "cloudevents_structured" | "raw"
  /** `envelope`: a JSON object around the value of the record; `as_is` if not said. */
  "body"?: "as_is" | "envelope"
  /** Further headers of each request. */
  "headers"?: {
    [name: string]: string
  }
  /** With the modes of CloudEvents: the receiver is asked by OPTIONS, when it is put, whether it wants events. */
  "handshake"?: boolean
  /** The records that wait until the one before is delivered or given up: those of the same `key`, of the same `partition`, or `none`, if not said. */
  "ordering"?: "none" | "key" | "partition"
  /** The most requests at a time; 10 if not said. */
  "concurrency"?: number
  "rate_limit"?: WebhookRate
  /** The time for each request and its answer; 15 seconds if not said. */
  "timeout_ms"?: number
  "retry"?: WebhookRetry
  "breaker"?: WebhookBreaker
  /** The most records that wait for another attempt, or behind one that does; 10,000 if not said. */
  "parked_max"?: number
  /** What happens then: all others `wait`, if not said, or what fails is a `dead_letter` at once. */
  "when_parked_full"?: "wait" | "dead_letter"
  /** The topic for what is given up; that of the record with `.dlq` behind it if not said. */
  "dead_letter"?: string
  /** It is disabled after nothing but failures for so long; 5 days if not said, null: never. */
  "disable_after_ms"?: number | null
  "tls"?: WebhookTls
  /** Signs from now on. One is made for a webhook that has none. It is shown in this answer alone. */
  "secret"?: string
  /** Passed over, so that a webhook can be put as it was read. */
  "secrets"?: (unknown)[]
  /** Passed over too. */
  "state"?: {
    [name: string]: unknown
  }
}

/** A new secret, beside which the former ones go on for a while. */
export type SecretRotation = {
  /** The new secret; one is made if it is not said. */
  "secret"?: string
  /** The former ones sign too for so long; a day if not said. */
  "grace_ms"?: number
}

/** An example for the receiver. */
export type WebhookTrial = {
  "event_type"?: string
  /** The value of the record that is sent: JSON, or a text as it is; an example if not said. */
  "body"?: unknown
}

/** The answer of the receiver. It counts nowhere. */
export type TriedWebhook = {
  /** The `webhook-id` of the example. */
  "message": string
  /** As it would have counted. */
  "state": "delivered" | "failed" | "throttled" | "gone"
  /** That of the answer; not there: there was none. */
  "status"?: number
  /** The beginning of the answer. */
  "answer"?: string
  /** Why there was no answer, such as `timeout` or `connection_refused`. */
  "error"?: string
  /** From the beginning of the request to the end of the answer. */
  "duration_ms": number
}

/** Records that are to be sent again, under the same ids. */
export type WebhookReplay = {
  /** Only what is of this topic. */
  "topic"?: string
  /** Only what is of this partition of it. */
  "partition"?: number
  /** The first time. With `status` that of the attempts, else of the records. */
  "since"?: string
  /** Nothing from then on. */
  "until"?: string
  /** The first offset, with `topic` and `partition`. */
  "from_offset"?: number
  /** Nothing from there on. */
  "until_offset"?: number
  /** Only what was given up, or has failed and is to be tried again. */
  "status"?: "failed"
  /** The messages with these ids, as attempts show them. */
  "messages"?: (string)[]
}

/** What is being sent again. */
export type ReplayedRecords = {
  /** So many offsets are looked at. Those of their records that the webhook wants are sent. */
  "offsets": number
}

/** An attempt to deliver a record, or another event of the webhook. */
export type WebhookAttempt = {
  /** `missed`: records were deleted before they could be sent; `breaker`: the receiver is left alone, or no longer; `disabled`: nothing is sent any more. */
  "type": "attempt" | "missed" | "breaker" | "disabled"
  /** The name of the webhook: up to 200 letters, digits, dots, hyphens, underscores. */
  "webhook": string
  /** The `webhook-id`, which is the same on each attempt. */
  "message"?: string
  "topic"?: string
  "partition"?: number
  "offset"?: number
  /** From 1 on. */
  "attempt"?: number
  /** `failed`: it is tried again; `dead`: it was given up, and is a dead letter. */
  "state"?: "delivered" | "failed" | "throttled" | "gone" | "dead" | "opened" | "closed"
  /** That of the answer; not there: there was none. */
  "status"?: number
  /** The beginning of the answer. */
  "answer"?: string
  /** Why there was no answer, such as `timeout` or `connection_refused`. */
  "error"?: string
  /** From the beginning of the request to the end of the answer. */
  "duration_ms"?: number
  /** When it began. */
  "at": string
  /** The time of the next attempt. */
  "next"?: string | null
  /** The number of records that were missed. */
  "count"?: number
  /** Why it was disabled: `gone` or `failing`. */
  "reason"?: string
}

/** A page of attempts. */
export type AttemptPage = {
  /** The newest first. */
  "attempts": (WebhookAttempt)[]
  /** The `cursor` to go on with; null: there are no more. A page may be empty where few of many fit. */
  "next": string | null
}

/** The paths of the HTTP listener, with what each takes and answers. */
export interface Paths {
  "/health/live": {
    /** Whether the process serves and its data directory is whole */
    get: {
      parameters: { query?: never; header?: never; path?: never; cookie?: never }
      requestBody?: never
      responses: {
        200: { headers: { [name: string]: unknown }; content: { "application/json": Liveness } }
        default: { headers: { [name: string]: unknown }; content: { "application/problem+json": Problem } }
      }
    }
    put?: never
    post?: never
    delete?: never
  }
  "/health/ready": {
    /** Whether clients can connect and everything is loaded */
    get: {
      parameters: { query?: never; header?: never; path?: never; cookie?: never }
      requestBody?: never
      responses: {
        200: { headers: { [name: string]: unknown }; content: { "application/json": Readiness } }
        default: { headers: { [name: string]: unknown }; content: { "application/problem+json": Problem } }
      }
    }
    put?: never
    post?: never
    delete?: never
  }
  "/health/caught-up": {
    /** Whether this broker has what its partitions have, so that the next one may be restarted */
    get: {
      parameters: { query?: never; header?: never; path?: never; cookie?: never }
      requestBody?: never
      responses: {
        200: { headers: { [name: string]: unknown }; content: { "application/json": CaughtUp } }
        default: { headers: { [name: string]: unknown }; content: { "application/problem+json": Problem } }
      }
    }
    put?: never
    post?: never
    delete?: never
  }
  "/metrics": {
    /** Metrics in the text format of Prometheus */
    get: {
      parameters: { query?: never; header?: never; path?: never; cookie?: never }
      requestBody?: never
      responses: {
        200: { headers: { [name: string]: unknown }; content: { "text/plain": string } }
        401: { headers: { [name: string]: unknown }; content: { "application/problem+json": Problem } }
        403: { headers: { [name: string]: unknown }; content: { "application/problem+json": Problem } }
        default: { headers: { [name: string]: unknown }; content: { "application/problem+json": Problem } }
      }
    }
    put?: never
    post?: never
    delete?: never
  }
  "/debug/profile/cpu": {
    /** Where the CPU time goes */
    get: {
      parameters: { query?: {
        /** How long to watch. */
        "seconds"?: number
      }; header?: never; path?: never; cookie?: never }
      requestBody?: never
      responses: {
        200: { headers: { [name: string]: unknown }; content: { "application/json": {
          [name: string]: unknown
        } } }
        401: { headers: { [name: string]: unknown }; content: { "application/problem+json": Problem } }
        403: { headers: { [name: string]: unknown }; content: { "application/problem+json": Problem } }
        default: { headers: { [name: string]: unknown }; content: { "application/problem+json": Problem } }
      }
    }
    put?: never
    post?: never
    delete?: never
  }
  "/debug/profile/heap": {
    /** Who allocates memory */
    get: {
      parameters: { query?: {
        /** How long to watch. */
        "seconds"?: number
      }; header?: never; path?: never; cookie?: never }
      requestBody?: never
      responses: {
        200: { headers: { [name: string]: unknown }; content: { "application/json": {
          [name: string]: unknown
        } } }
        401: { headers: { [name: string]: unknown }; content: { "application/problem+json": Problem } }
        403: { headers: { [name: string]: unknown }; content: { "application/problem+json": Problem } }
        default: { headers: { [name: string]: unknown }; content: { "application/problem+json": Problem } }
      }
    }
    put?: never
    post?: never
    delete?: never
  }
  "/debug/profile/heap-snapshot": {
    /** All that is in memory */
    get: {
      parameters: { query?: never; header?: never; path?: never; cookie?: never }
      requestBody?: never
      responses: {
        200: { headers: { [name: string]: unknown }; content: { "application/json": {
          [name: string]: unknown
        } } }
        401: { headers: { [name: string]: unknown }; content: { "application/problem+json": Problem } }
        403: { headers: { [name: string]: unknown }; content: { "application/problem+json": Problem } }
        default: { headers: { [name: string]: unknown }; content: { "application/problem+json": Problem } }
      }
    }
    put?: never
    post?: never
    delete?: never
  }
  "/v1/topics/{topic}/records": {
    /** Read records of all partitions */
    get: {
      parameters: { query?: {
        /** Where to begin: the `next` of the page before, `earliest`, or `latest` for what comes from now on. */
        "cursor"?: string
        /** The most records. */
        "limit"?: number
        /** How long to wait for the first record where there is none yet, in seconds. */
        "wait"?: number
      }; header?: never; path: {
        /** The name of the topic. */
        "topic": string
      }; cookie?: never }
      requestBody?: never
      responses: {
        200: { headers: { [name: string]: unknown }; content: { "application/json": RecordPage } }
        401: { headers: { [name: string]: unknown }; content: { "application/problem+json": Problem } }
        403: { headers: { [name: string]: unknown }; content: { "application/problem+json": Problem } }
        default: { headers: { [name: string]: unknown }; content: { "application/problem+json": Problem } }
      }
    }
    put?: never
    /** Write one record, or several */
    post: {
      parameters: { query?: never; header?: never; path: {
        /** The name of the topic. */
        "topic": string
      }; cookie?: never }
      requestBody: { content: { "application/json": NewRecords } }
      responses: {
        200: { headers: { [name: string]: unknown }; content: { "application/json": Receipts } }
        401: { headers: { [name: string]: unknown }; content: { "application/problem+json": Problem } }
        403: { headers: { [name: string]: unknown }; content: { "application/problem+json": Problem } }
        default: { headers: { [name: string]: unknown }; content: { "application/problem+json": Problem } }
      }
    }
    delete?: never
  }
  "/v1/topics/{topic}/partitions/{partition}/records": {
    /** Read records of one partition */
    get: {
      parameters: { query?: {
        /** Where to begin: an offset, `earliest`, or `latest` for what comes from now on. */
        "offset"?: string
        /** The most records. */
        "limit"?: number
        /** How long to wait for the first record where there is none yet, in seconds. */
        "wait"?: number
      }; header?: never; path: {
        /** The name of the topic. */
        "topic": string
        /** Its number, from 0. */
        "partition": number
      }; cookie?: never }
      requestBody?: never
      responses: {
        200: { headers: { [name: string]: unknown }; content: { "application/json": RecordPage } }
        401: { headers: { [name: string]: unknown }; content: { "application/problem+json": Problem } }
        403: { headers: { [name: string]: unknown }; content: { "application/problem+json": Problem } }
        default: { headers: { [name: string]: unknown }; content: { "application/problem+json": Problem } }
      }
    }
    put?: never
    post?: never
    delete?: never
  }
  "/v1/topics/{topic}/records/watch": {
    /** Be sent the records of all partitions as they come */
    get: {
      parameters: { query?: {
        /** Where to begin: the `next` of the page before, `earliest`, or `latest` for what comes from now on. */
        "cursor"?: string
      }; header?: never; path: {
        /** The name of the topic. */
        "topic": string
      }; cookie?: never }
      requestBody?: never
      responses: {
        200: { headers: { [name: string]: unknown }; content: { "text/event-stream": string } }
        401: { headers: { [name: string]: unknown }; content: { "application/problem+json": Problem } }
        403: { headers: { [name: string]: unknown }; content: { "application/problem+json": Problem } }
        default: { headers: { [name: string]: unknown }; content: { "application/problem+json": Problem } }
      }
    }
    put?: never
    post?: never
    delete?: never
  }
  "/v1/access/rules": {
    /** List rules of who may do what */
    get: {
      parameters: { query?: {
        /** The type of the resources. */
        "type"?: "topic" | "group" | "cluster" | "transactional-id" | "delegation-token" | "user" | "limit" | "counter" | "schedule" | "webhook" | "lock"
        /** With `match` the rules that hold for a resource of this name, else those that have this very name. */
        "pattern"?: "literal" | "prefixed" | "any" | "match"
        /** The name of the resource, or how names begin. `*`, literally, means all of the type. */
        "name"?: string
        /** `User:NAME`, `User:*` for everybody, or `Role:NAME`. */
        "principal"?: string
        /** The address of clients, or `*`. */
        "host"?: string
        /** The operation, or `all`. */
        "operation"?: "all" | "read" | "write" | "create" | "delete" | "alter" | "describe" | "cluster-action" | "describe-configs" | "alter-configs" | "idempotent-write" | "create-tokens" | "describe-tokens" | "two-phase-commit"
        /** A rule that denies is stronger than any that allows. */
        "permission"?: "allow" | "deny"
        /** The `next` of the page before. */
        "cursor"?: string
        /** The most rules of a page. */
        "limit"?: number
      }; header?: never; path?: never; cookie?: never }
      requestBody?: never
      responses: {
        200: { headers: { [name: string]: unknown }; content: { "application/json": AccessRulePage } }
        401: { headers: { [name: string]: unknown }; content: { "application/problem+json": Problem } }
        403: { headers: { [name: string]: unknown }; content: { "application/problem+json": Problem } }
        default: { headers: { [name: string]: unknown }; content: { "application/problem+json": Problem } }
      }
    }
    put?: never
    /** Add rules */
    post: {
      parameters: { query?: never; header?: never; path?: never; cookie?: never }
      requestBody: { content: { "application/json": NewAccessRules } }
      responses: {
        200: { headers: { [name: string]: unknown }; content: { "application/json": AccessRules } }
        401: { headers: { [name: string]: unknown }; content: { "application/problem+json": Problem } }
        403: { headers: { [name: string]: unknown }; content: { "application/problem+json": Problem } }
        default: { headers: { [name: string]: unknown }; content: { "application/problem+json": Problem } }
      }
    }
    /** Delete the rules that the query means */
    delete: {
      parameters: { query?: {
        /** The type of the resources. */
        "type"?: "topic" | "group" | "cluster" | "transactional-id" | "delegation-token" | "user" | "limit" | "counter" | "schedule" | "webhook" | "lock"
        /** With `match` the rules that hold for a resource of this name, else those that have this very name. */
        "pattern"?: "literal" | "prefixed" | "any" | "match"
        /** The name of the resource, or how names begin. `*`, literally, means all of the type. */
        "name"?: string
        /** `User:NAME`, `User:*` for everybody, or `Role:NAME`. */
        "principal"?: string
        /** The address of clients, or `*`. */
        "host"?: string
        /** The operation, or `all`. */
        "operation"?: "all" | "read" | "write" | "create" | "delete" | "alter" | "describe" | "cluster-action" | "describe-configs" | "alter-configs" | "idempotent-write" | "create-tokens" | "describe-tokens" | "two-phase-commit"
        /** A rule that denies is stronger than any that allows. */
        "permission"?: "allow" | "deny"
      }; header?: never; path?: never; cookie?: never }
      requestBody?: never
      responses: {
        200: { headers: { [name: string]: unknown }; content: { "application/json": AccessRules } }
        401: { headers: { [name: string]: unknown }; content: { "application/problem+json": Problem } }
        403: { headers: { [name: string]: unknown }; content: { "application/problem+json": Problem } }
        default: { headers: { [name: string]: unknown }; content: { "application/problem+json": Problem } }
      }
    }
  }
  "/v1/access/roles": {
    /** List roles and who has them */
    get: {
      parameters: { query?: {
        /** Only roles whose names begin with this. */
        "prefix"?: string
        /** The `next` of the page before. */
        "cursor"?: string
        /** The most roles of a page. */
        "limit"?: number
      }; header?: never; path?: never; cookie?: never }
      requestBody?: never
      responses: {
        200: { headers: { [name: string]: unknown }; content: { "application/json": RolePage } }
        401: { headers: { [name: string]: unknown }; content: { "application/problem+json": Problem } }
        403: { headers: { [name: string]: unknown }; content: { "application/problem+json": Problem } }
        default: { headers: { [name: string]: unknown }; content: { "application/problem+json": Problem } }
      }
    }
    put?: never
    post?: never
    delete?: never
  }
  "/v1/access/roles/{role}": {
    get?: never
    /** Create a role */
    put: {
      parameters: { query?: never; header?: never; path: {
        /** The name of the role. */
        "role": string
      }; cookie?: never }
      requestBody?: never
      responses: {
        200: { headers: { [name: string]: unknown }; content: { "application/json": RoleName } }
        401: { headers: { [name: string]: unknown }; content: { "application/problem+json": Problem } }
        403: { headers: { [name: string]: unknown }; content: { "application/problem+json": Problem } }
        default: { headers: { [name: string]: unknown }; content: { "application/problem+json": Problem } }
      }
    }
    post?: never
    /** Delete a role and its rules */
    delete: {
      parameters: { query?: never; header?: never; path: {
        /** The name of the role. */
        "role": string
      }; cookie?: never }
      requestBody?: never
      responses: {
        200: { headers: { [name: string]: unknown }; content: { "application/json": RoleName } }
        401: { headers: { [name: string]: unknown }; content: { "application/problem+json": Problem } }
        403: { headers: { [name: string]: unknown }; content: { "application/problem+json": Problem } }
        default: { headers: { [name: string]: unknown }; content: { "application/problem+json": Problem } }
      }
    }
  }
  "/v1/access/roles/{role}/members/{user}": {
    get?: never
    /** Give a role to a user */
    put: {
      parameters: { query?: never; header?: never; path: {
        /** The name of the role. */
        "role": string
        /** The name of the user. */
        "user": string
      }; cookie?: never }
      requestBody?: never
      responses: {
        200: { headers: { [name: string]: unknown }; content: { "application/json": RoleMember } }
        401: { headers: { [name: string]: unknown }; content: { "application/problem+json": Problem } }
        403: { headers: { [name: string]: unknown }; content: { "application/problem+json": Problem } }
        default: { headers: { [name: string]: unknown }; content: { "application/problem+json": Problem } }
      }
    }
    post?: never
    /** Take a role from a user */
    delete: {
      parameters: { query?: never; header?: never; path: {
        /** The name of the role. */
        "role": string
        /** The name of the user. */
        "user": string
      }; cookie?: never }
      requestBody?: never
      responses: {
        200: { headers: { [name: string]: unknown }; content: { "application/json": RoleMember } }
        401: { headers: { [name: string]: unknown }; content: { "application/problem+json": Problem } }
        403: { headers: { [name: string]: unknown }; content: { "application/problem+json": Problem } }
        default: { headers: { [name: string]: unknown }; content: { "application/problem+json": Problem } }
      }
    }
  }
  "/v1/api-keys": {
    /** List API keys: your own, or all */
    get: {
      parameters: { query?: never; header?: never; path?: never; cookie?: never }
      requestBody?: never
      responses: {
        200: { headers: { [name: string]: unknown }; content: { "application/json": ApiKeys } }
        401: { headers: { [name: string]: unknown }; content: { "application/problem+json": Problem } }
        403: { headers: { [name: string]: unknown }; content: { "application/problem+json": Problem } }
        default: { headers: { [name: string]: unknown }; content: { "application/problem+json": Problem } }
      }
    }
    put?: never
    /** Make an API key */
    post: {
      parameters: { query?: never; header?: never; path?: never; cookie?: never }
      requestBody: { content: { "application/json": NewApiKey } }
      responses: {
        201: { headers: { [name: string]: unknown }; content: { "application/json": MadeApiKey } }
        401: { headers: { [name: string]: unknown }; content: { "application/problem+json": Problem } }
        403: { headers: { [name: string]: unknown }; content: { "application/problem+json": Problem } }
        default: { headers: { [name: string]: unknown }; content: { "application/problem+json": Problem } }
      }
    }
    delete?: never
  }
  "/v1/api-keys/{id}": {
    get?: never
    put?: never
    post?: never
    /** Have an API key count no more */
    delete: {
      parameters: { query?: never; header?: never; path: {
        /** The name of the key, which is no secret. */
        "id": string
      }; cookie?: never }
      requestBody?: never
      responses: {
        200: { headers: { [name: string]: unknown }; content: { "application/json": ApiKey } }
        401: { headers: { [name: string]: unknown }; content: { "application/problem+json": Problem } }
        403: { headers: { [name: string]: unknown }; content: { "application/problem+json": Problem } }
        default: { headers: { [name: string]: unknown }; content: { "application/problem+json": Problem } }
      }
    }
  }
  "/v1/backups/cuts": {
    get?: never
    put?: never
    /** Take a consistent moment of the whole cluster */
    post: {
      parameters: { query?: never; header?: never; path?: never; cookie?: never }
      requestBody: { content: { "application/json": CutWish } }
      responses: {
        200: { headers: { [name: string]: unknown }; content: { "application/json": Cut } }
        401: { headers: { [name: string]: unknown }; content: { "application/problem+json": Problem } }
        403: { headers: { [name: string]: unknown }; content: { "application/problem+json": Problem } }
        default: { headers: { [name: string]: unknown }; content: { "application/problem+json": Problem } }
      }
    }
    delete?: never
  }
  "/v1/backups/compactions": {
    /** See how far partitions are compacted, and so whether what was copied is still that of a cut */
    get: {
      parameters: { query?: never; header?: never; path?: never; cookie?: never }
      requestBody?: never
      responses: {
        200: { headers: { [name: string]: unknown }; content: { "application/json": Compactions } }
        401: { headers: { [name: string]: unknown }; content: { "application/problem+json": Problem } }
        403: { headers: { [name: string]: unknown }; content: { "application/problem+json": Problem } }
        default: { headers: { [name: string]: unknown }; content: { "application/problem+json": Problem } }
      }
    }
    put?: never
    post?: never
    delete?: never
  }
  "/v1/limits": {
    /** List the limits */
    get: {
      parameters: { query?: {
        /** The domain of the limits: each has names of its own. */
        "domain"?: string
      }; header?: never; path?: never; cookie?: never }
      requestBody?: never
      responses: {
        200: { headers: { [name: string]: unknown }; content: { "application/json": LimitList } }
        401: { headers: { [name: string]: unknown }; content: { "application/problem+json": Problem } }
        403: { headers: { [name: string]: unknown }; content: { "application/problem+json": Problem } }
        default: { headers: { [name: string]: unknown }; content: { "application/problem+json": Problem } }
      }
    }
    put?: never
    post?: never
    delete?: never
  }
  "/v1/limits/{name}": {
    /** Show a limit and what it has counted */
    get: {
      parameters: { query?: {
        /** The domain of the limits: each has names of its own. */
        "domain"?: string
      }; header?: {
        /** The ETag of what you have: the answer is 304 where that is the same. */
        "If-None-Match"?: string
      }; path: {
        /** The name of the limit: letters, digits, dots, hyphens, underscores. */
        "name": string
      }; cookie?: never }
      requestBody?: never
      responses: {
        200: { headers: { "ETag"?: string; [name: string]: unknown }; content: { "application/json": CountedLimit } }
        304: { headers: { [name: string]: unknown }; content?: never }
        401: { headers: { [name: string]: unknown }; content: { "application/problem+json": Problem } }
        403: { headers: { [name: string]: unknown }; content: { "application/problem+json": Problem } }
        default: { headers: { [name: string]: unknown }; content: { "application/problem+json": Problem } }
      }
    }
    /** Make a limit, or change it */
    put: {
      parameters: { query?: {
        /** The domain of the limits: each has names of its own. */
        "domain"?: string
      }; header?: {
        /** A text of your own for this request. When it comes again under it, it is answered as before. */
        "Idempotency-Key"?: string
        /** The name of a lock: nothing is changed where another was given it after you. */
        "Fence-Lock"?: string
        /** The token that you have of that lock. */
        "Fence-Token"?: number
        /** The ETag of what is to be changed: where it is another by now, nothing is. */
        "If-Match"?: string
        /** `*`: only where there is none yet. */
        "If-None-Match"?: string
      }; path: {
        /** The name of the limit: letters, digits, dots, hyphens, underscores. */
        "name": string
      }; cookie?: never }
      requestBody: { content: { "application/json": LimitDefinition } }
      responses: {
        200: { headers: { "ETag"?: string; [name: string]: unknown }; content: { "application/json": Limit } }
        201: { headers: { "ETag"?: string; [name: string]: unknown }; content: { "application/json": Limit } }
        401: { headers: { [name: string]: unknown }; content: { "application/problem+json": Problem } }
        403: { headers: { [name: string]: unknown }; content: { "application/problem+json": Problem } }
        default: { headers: { [name: string]: unknown }; content: { "application/problem+json": Problem } }
      }
    }
    post?: never
    /** Delete a limit */
    delete: {
      parameters: { query?: {
        /** The domain of the limits: each has names of its own. */
        "domain"?: string
      }; header?: {
        /** A text of your own for this request. When it comes again under it, it is answered as before. */
        "Idempotency-Key"?: string
        /** The name of a lock: nothing is changed where another was given it after you. */
        "Fence-Lock"?: string
        /** The token that you have of that lock. */
        "Fence-Token"?: number
        /** The ETag of what is to be changed: where it is another by now, nothing is. */
        "If-Match"?: string
        /** `*`: only where there is none yet. */
        "If-None-Match"?: string
      }; path: {
        /** The name of the limit: letters, digits, dots, hyphens, underscores. */
        "name": string
      }; cookie?: never }
      requestBody?: never
      responses: {
        200: { headers: { [name: string]: unknown }; content: { "application/json": CountedLimit } }
        401: { headers: { [name: string]: unknown }; content: { "application/problem+json": Problem } }
        403: { headers: { [name: string]: unknown }; content: { "application/problem+json": Problem } }
        default: { headers: { [name: string]: unknown }; content: { "application/problem+json": Problem } }
      }
    }
  }
  "/v1/limits/{name}/top": {
    /** Show the keys that use most of a limit */
    get: {
      parameters: { query?: {
        /** The domain of the limits: each has names of its own. */
        "domain"?: string
        /** Those that used most, or were refused most. */
        "by"?: "used" | "refused"
      }; header?: never; path: {
        /** The name of the limit: letters, digits, dots, hyphens, underscores. */
        "name": string
      }; cookie?: never }
      requestBody?: never
      responses: {
        200: { headers: { [name: string]: unknown }; content: { "application/json": TopKeys } }
        401: { headers: { [name: string]: unknown }; content: { "application/problem+json": Problem } }
        403: { headers: { [name: string]: unknown }; content: { "application/problem+json": Problem } }
        default: { headers: { [name: string]: unknown }; content: { "application/problem+json": Problem } }
      }
    }
    put?: never
    post?: never
    delete?: never
  }
  "/v1/limits/watch": {
    /** Watch the counts of all limits */
    get: {
      parameters: { query?: {
        /** The domain of the limits: each has names of its own. */
        "domain"?: string
      }; header?: never; path?: never; cookie?: never }
      requestBody?: never
      responses: {
        200: { headers: { [name: string]: unknown }; content: { "text/event-stream": string } }
        401: { headers: { [name: string]: unknown }; content: { "application/problem+json": Problem } }
        403: { headers: { [name: string]: unknown }; content: { "application/problem+json": Problem } }
        default: { headers: { [name: string]: unknown }; content: { "application/problem+json": Problem } }
      }
    }
    put?: never
    post?: never
    delete?: never
  }
  "/v1/limit-checks": {
    get?: never
    put?: never
    /** Ask whether something may pass, and count it */
    post: {
      parameters: { query?: {
        /** The domain of the limits: each has names of its own. */
        "domain"?: string
        /** The form of the headers of an answer to a single check. */
        "headers"?: "ratelimit" | "draft-6" | "x-ratelimit"
      }; header?: {
        /** A text of your own for this request. When it comes again under it, it is answered as before. */
        "Idempotency-Key"?: string
        /** The name of a lock: nothing is changed where another was given it after you. */
        "Fence-Lock"?: string
        /** The token that you have of that lock. */
        "Fence-Token"?: number
      }; path?: never; cookie?: never }
      requestBody: { content: { "application/json": Checks } }
      responses: {
        200: { headers: { [name: string]: unknown }; content: { "application/json": CheckAnswer } }
        401: { headers: { [name: string]: unknown }; content: { "application/problem+json": Problem } }
        403: { headers: { [name: string]: unknown }; content: { "application/problem+json": Problem } }
        429: { headers: { [name: string]: unknown }; content: { "application/problem+json": Refusal } }
        default: { headers: { [name: string]: unknown }; content: { "application/problem+json": Problem } }
      }
    }
    delete?: never
  }
  "/json": {
    get?: never
    put?: never
    /** Ask as Envoy's rate limit service is asked */
    post: {
      parameters: { query?: never; header?: {
        /** A text of your own for this request. When it comes again under it, it is answered as before. */
        "Idempotency-Key"?: string
        /** The name of a lock: nothing is changed where another was given it after you. */
        "Fence-Lock"?: string
        /** The token that you have of that lock. */
        "Fence-Token"?: number
      }; path?: never; cookie?: never }
      requestBody: { content: { "application/json": RateLimitRequest } }
      responses: {
        200: { headers: { [name: string]: unknown }; content: { "application/json": RateLimitResponse } }
        401: { headers: { [name: string]: unknown }; content: { "application/problem+json": Problem } }
        403: { headers: { [name: string]: unknown }; content: { "application/problem+json": Problem } }
        429: { headers: { [name: string]: unknown }; content: { "application/json": RateLimitResponse } }
        default: { headers: { [name: string]: unknown }; content: { "application/problem+json": Problem } }
      }
    }
    delete?: never
  }
  "/v1/counters": {
    /** List the namespaces of counters */
    get: {
      parameters: { query?: {
        /** Only namespaces whose names begin with this. */
        "prefix"?: string
        /** The `next` of the page before. */
        "cursor"?: string
        /** The most namespaces of a page. */
        "limit"?: number
      }; header?: never; path?: never; cookie?: never }
      requestBody?: never
      responses: {
        200: { headers: { [name: string]: unknown }; content: { "application/json": NamespacePage } }
        401: { headers: { [name: string]: unknown }; content: { "application/problem+json": Problem } }
        403: { headers: { [name: string]: unknown }; content: { "application/problem+json": Problem } }
        default: { headers: { [name: string]: unknown }; content: { "application/problem+json": Problem } }
      }
    }
    put?: never
    post?: never
    delete?: never
  }
  "/v1/counters/{namespace}": {
    /** List counters */
    get: {
      parameters: { query?: {
        /** Only counters whose names begin with this. */
        "prefix"?: string
        /** The `next` of the page before. */
        "cursor"?: string
        /** The most counters of a page. */
        "limit"?: number
      }; header?: never; path: {
        /** The namespace of the counters: letters, digits, dots, hyphens, underscores. */
        "namespace": string
      }; cookie?: never }
      requestBody?: never
      responses: {
        200: { headers: { [name: string]: unknown }; content: { "application/json": CounterPage } }
        401: { headers: { [name: string]: unknown }; content: { "application/problem+json": Problem } }
        403: { headers: { [name: string]: unknown }; content: { "application/problem+json": Problem } }
        default: { headers: { [name: string]: unknown }; content: { "application/problem+json": Problem } }
      }
    }
    put?: never
    /** Add to counters */
    post: {
      parameters: { query?: never; header?: {
        /** A text of your own for this request. When it comes again under it, it is answered as before. */
        "Idempotency-Key"?: string
        /** The name of a lock: nothing is changed where another was given it after you. */
        "Fence-Lock"?: string
        /** The token that you have of that lock. */
        "Fence-Token"?: number
      }; path: {
        /** The namespace of the counters: letters, digits, dots, hyphens, underscores. */
        "namespace": string
      }; cookie?: never }
      requestBody: { content: { "application/json": Additions } }
      responses: {
        200: { headers: { [name: string]: unknown }; content: { "application/json": AdditionAnswer } }
        401: { headers: { [name: string]: unknown }; content: { "application/problem+json": Problem } }
        403: { headers: { [name: string]: unknown }; content: { "application/problem+json": Problem } }
        default: { headers: { [name: string]: unknown }; content: { "application/problem+json": Problem } }
      }
    }
    delete?: never
  }
  "/v1/counters/{namespace}/{name}": {
    /** Show a counter */
    get: {
      parameters: { query?: {
        /** exact: wait until all is counted that its topic has now. */
        "mode"?: "latest" | "exact"
        /** A length such as `5m`: the answer has what was added in it, too. */
        "window"?: string
      }; header?: never; path: {
        /** The namespace of the counters: letters, digits, dots, hyphens, underscores. */
        "namespace": string
        /** The name of the counter. */
        "name": string
      }; cookie?: never }
      requestBody?: never
      responses: {
        200: { headers: { [name: string]: unknown }; content: { "application/json": ShownCounter } }
        401: { headers: { [name: string]: unknown }; content: { "application/problem+json": Problem } }
        403: { headers: { [name: string]: unknown }; content: { "application/problem+json": Problem } }
        default: { headers: { [name: string]: unknown }; content: { "application/problem+json": Problem } }
      }
    }
    put?: never
    post?: never
    /** Delete a counter */
    delete: {
      parameters: { query?: never; header?: {
        /** A text of your own for this request. When it comes again under it, it is answered as before. */
        "Idempotency-Key"?: string
        /** The name of a lock: nothing is changed where another was given it after you. */
        "Fence-Lock"?: string
        /** The token that you have of that lock. */
        "Fence-Token"?: number
      }; path: {
        /** The namespace of the counters: letters, digits, dots, hyphens, underscores. */
        "namespace": string
        /** The name of the counter. */
        "name": string
      }; cookie?: never }
      requestBody?: never
      responses: {
        200: { headers: { [name: string]: unknown }; content: { "application/json": Counter } }
        401: { headers: { [name: string]: unknown }; content: { "application/problem+json": Problem } }
        403: { headers: { [name: string]: unknown }; content: { "application/problem+json": Problem } }
        default: { headers: { [name: string]: unknown }; content: { "application/problem+json": Problem } }
      }
    }
  }
  "/v1/counters/{namespace}/{name}/reset": {
    get?: never
    put?: never
    /** Have a counter begin again with 0 */
    post: {
      parameters: { query?: never; header?: {
        /** A text of your own for this request. When it comes again under it, it is answered as before. */
        "Idempotency-Key"?: string
        /** The name of a lock: nothing is changed where another was given it after you. */
        "Fence-Lock"?: string
        /** The token that you have of that lock. */
        "Fence-Token"?: number
      }; path: {
        /** The namespace of the counters: letters, digits, dots, hyphens, underscores. */
        "namespace": string
        /** The name of the counter. */
        "name": string
      }; cookie?: never }
      requestBody?: never
      responses: {
        200: { headers: { [name: string]: unknown }; content: { "application/json": Counter } }
        401: { headers: { [name: string]: unknown }; content: { "application/problem+json": Problem } }
        403: { headers: { [name: string]: unknown }; content: { "application/problem+json": Problem } }
        default: { headers: { [name: string]: unknown }; content: { "application/problem+json": Problem } }
      }
    }
    delete?: never
  }
  "/v1/counters/{namespace}/{name}/watch": {
    /** Watch a counter */
    get: {
      parameters: { query?: never; header?: never; path: {
        /** The namespace of the counters: letters, digits, dots, hyphens, underscores. */
        "namespace": string
        /** The name of the counter. */
        "name": string
      }; cookie?: never }
      requestBody?: never
      responses: {
        200: { headers: { [name: string]: unknown }; content: { "text/event-stream": string } }
        401: { headers: { [name: string]: unknown }; content: { "application/problem+json": Problem } }
        403: { headers: { [name: string]: unknown }; content: { "application/problem+json": Problem } }
        default: { headers: { [name: string]: unknown }; content: { "application/problem+json": Problem } }
      }
    }
    put?: never
    post?: never
    delete?: never
  }
  "/v1/counters/{namespace}/{name}/uniques": {
    /** Estimate how many different elements were added to a counter */
    get: {
      parameters: { query?: {
        /** exact: wait until all is counted that its topic has now. */
        "mode"?: "latest" | "exact"
        /** A length such as `5m`: the answer has how many different ones were added in it, too. */
        "window"?: string
        /** Up to 100 other counters of the namespace, with commas between them: elements of any are counted, each once. A comma in a name is written as %2C, and that escaped as all of the query. */
        "names"?: string
      }; header?: never; path: {
        /** The namespace of the counters: letters, digits, dots, hyphens, underscores. */
        "namespace": string
        /** The name of the counter. */
        "name": string
      }; cookie?: never }
      requestBody?: never
      responses: {
        200: { headers: { [name: string]: unknown }; content: { "application/json": Uniques } }
        401: { headers: { [name: string]: unknown }; content: { "application/problem+json": Problem } }
        403: { headers: { [name: string]: unknown }; content: { "application/problem+json": Problem } }
        default: { headers: { [name: string]: unknown }; content: { "application/problem+json": Problem } }
      }
    }
    put?: never
    /** Add elements to a counter, of which it counts the different ones */
    post: {
      parameters: { query?: never; header?: {
        /** A text of your own for this request. When it comes again under it, it is answered as before. */
        "Idempotency-Key"?: string
        /** The name of a lock: nothing is changed where another was given it after you. */
        "Fence-Lock"?: string
        /** The token that you have of that lock. */
        "Fence-Token"?: number
      }; path: {
        /** The namespace of the counters: letters, digits, dots, hyphens, underscores. */
        "namespace": string
        /** The name of the counter. */
        "name": string
      }; cookie?: never }
      requestBody: { content: { "application/json": (string)[] } }
      responses: {
        200: { headers: { [name: string]: unknown }; content: { "application/json": ElementsAdded } }
        401: { headers: { [name: string]: unknown }; content: { "application/problem+json": Problem } }
        403: { headers: { [name: string]: unknown }; content: { "application/problem+json": Problem } }
        default: { headers: { [name: string]: unknown }; content: { "application/problem+json": Problem } }
      }
    }
    delete?: never
  }
  "/v1/counters/{namespace}/{name}/top": {
    /** Show the items that were added to a counter most */
    get: {
      parameters: { query?: {
        /** exact: wait until all is counted that its topic has now. */
        "mode"?: "latest" | "exact"
        /** The most items. */
        "k"?: number
      }; header?: never; path: {
        /** The namespace of the counters: letters, digits, dots, hyphens, underscores. */
        "namespace": string
        /** The name of the counter. */
        "name": string
      }; cookie?: never }
      requestBody?: never
      responses: {
        200: { headers: { [name: string]: unknown }; content: { "application/json": Top } }
        401: { headers: { [name: string]: unknown }; content: { "application/problem+json": Problem } }
        403: { headers: { [name: string]: unknown }; content: { "application/problem+json": Problem } }
        default: { headers: { [name: string]: unknown }; content: { "application/problem+json": Problem } }
      }
    }
    put?: never
    /** Add items to a counter, which knows those that are added most */
    post: {
      parameters: { query?: never; header?: {
        /** A text of your own for this request. When it comes again under it, it is answered as before. */
        "Idempotency-Key"?: string
        /** The name of a lock: nothing is changed where another was given it after you. */
        "Fence-Lock"?: string
        /** The token that you have of that lock. */
        "Fence-Token"?: number
      }; path: {
        /** The namespace of the counters: letters, digits, dots, hyphens, underscores. */
        "namespace": string
        /** The name of the counter. */
        "name": string
      }; cookie?: never }
      requestBody: { content: { "application/json": (NewItem)[] } }
      responses: {
        200: { headers: { [name: string]: unknown }; content: { "application/json": AddedTo } }
        401: { headers: { [name: string]: unknown }; content: { "application/problem+json": Problem } }
        403: { headers: { [name: string]: unknown }; content: { "application/problem+json": Problem } }
        default: { headers: { [name: string]: unknown }; content: { "application/problem+json": Problem } }
      }
    }
    delete?: never
  }
  "/v1/counters/{namespace}/{name}/quantiles": {
    /** Show how the values are spread that were added to a counter */
    get: {
      parameters: { query?: {
        /** exact: wait until all is counted that its topic has now. */
        "mode"?: "latest" | "exact"
        /** Shares from 0 to 1, with commas between them: 0.5 asks for the median. */
        "q"?: string
      }; header?: never; path: {
        /** The namespace of the counters: letters, digits, dots, hyphens, underscores. */
        "namespace": string
        /** The name of the counter. */
        "name": string
      }; cookie?: never }
      requestBody?: never
      responses: {
        200: { headers: { [name: string]: unknown }; content: { "application/json": Quantiles } }
        401: { headers: { [name: string]: unknown }; content: { "application/problem+json": Problem } }
        403: { headers: { [name: string]: unknown }; content: { "application/problem+json": Problem } }
        default: { headers: { [name: string]: unknown }; content: { "application/problem+json": Problem } }
      }
    }
    put?: never
    /** Add values to a counter, which knows how they are spread */
    post: {
      parameters: { query?: never; header?: {
        /** A text of your own for this request. When it comes again under it, it is answered as before. */
        "Idempotency-Key"?: string
        /** The name of a lock: nothing is changed where another was given it after you. */
        "Fence-Lock"?: string
        /** The token that you have of that lock. */
        "Fence-Token"?: number
      }; path: {
        /** The namespace of the counters: letters, digits, dots, hyphens, underscores. */
        "namespace": string
        /** The name of the counter. */
        "name": string
      }; cookie?: never }
      requestBody: { content: { "application/json": (number)[] } }
      responses: {
        200: { headers: { [name: string]: unknown }; content: { "application/json": AddedTo } }
        401: { headers: { [name: string]: unknown }; content: { "application/problem+json": Problem } }
        403: { headers: { [name: string]: unknown }; content: { "application/problem+json": Problem } }
        default: { headers: { [name: string]: unknown }; content: { "application/problem+json": Problem } }
      }
    }
    delete?: never
  }
  "/v1/counter-namespaces/{namespace}": {
    /** Show the settings of a namespace of counters */
    get: {
      parameters: { query?: never; header?: {
        /** The ETag of what you have: the answer is 304 where that is the same. */
        "If-None-Match"?: string
      }; path: {
        /** The namespace of the counters: letters, digits, dots, hyphens, underscores. */
        "namespace": string
      }; cookie?: never }
      requestBody?: never
      responses: {
        200: { headers: { "ETag"?: string; [name: string]: unknown }; content: { "application/json": CounterSettings } }
        304: { headers: { [name: string]: unknown }; content?: never }
        401: { headers: { [name: string]: unknown }; content: { "application/problem+json": Problem } }
        403: { headers: { [name: string]: unknown }; content: { "application/problem+json": Problem } }
        default: { headers: { [name: string]: unknown }; content: { "application/problem+json": Problem } }
      }
    }
    /** Set how the counters of a namespace are kept */
    put: {
      parameters: { query?: never; header?: {
        /** A text of your own for this request. When it comes again under it, it is answered as before. */
        "Idempotency-Key"?: string
        /** The name of a lock: nothing is changed where another was given it after you. */
        "Fence-Lock"?: string
        /** The token that you have of that lock. */
        "Fence-Token"?: number
        /** The ETag of what is to be changed: where it is another by now, nothing is. */
        "If-Match"?: string
        /** `*`: only where there is none yet. */
        "If-None-Match"?: string
      }; path: {
        /** The namespace of the counters: letters, digits, dots, hyphens, underscores. */
        "namespace": string
      }; cookie?: never }
      requestBody: { content: { "application/json": CounterSettings } }
      responses: {
        200: { headers: { "ETag"?: string; [name: string]: unknown }; content: { "application/json": CounterSettings } }
        201: { headers: { "ETag"?: string; [name: string]: unknown }; content: { "application/json": CounterSettings } }
        401: { headers: { [name: string]: unknown }; content: { "application/problem+json": Problem } }
        403: { headers: { [name: string]: unknown }; content: { "application/problem+json": Problem } }
        default: { headers: { [name: string]: unknown }; content: { "application/problem+json": Problem } }
      }
    }
    post?: never
    /** Take the settings of a namespace back, and leave its counters */
    delete: {
      parameters: { query?: never; header?: {
        /** A text of your own for this request. When it comes again under it, it is answered as before. */
        "Idempotency-Key"?: string
        /** The name of a lock: nothing is changed where another was given it after you. */
        "Fence-Lock"?: string
        /** The token that you have of that lock. */
        "Fence-Token"?: number
        /** The ETag of what is to be changed: where it is another by now, nothing is. */
        "If-Match"?: string
        /** `*`: only where there is none yet. */
        "If-None-Match"?: string
      }; path: {
        /** The namespace of the counters: letters, digits, dots, hyphens, underscores. */
        "namespace": string
      }; cookie?: never }
      requestBody?: never
      responses: {
        200: { headers: { [name: string]: unknown }; content: { "application/json": CounterSettings } }
        401: { headers: { [name: string]: unknown }; content: { "application/problem+json": Problem } }
        403: { headers: { [name: string]: unknown }; content: { "application/problem+json": Problem } }
        default: { headers: { [name: string]: unknown }; content: { "application/problem+json": Problem } }
      }
    }
  }
  "/v1/counters/{namespace}/{name}/parts": {
    /** Show what this cluster and others have added to a counter */
    get: {
      parameters: { query?: never; header?: never; path: {
        /** The namespace of the counters: letters, digits, dots, hyphens, underscores. */
        "namespace": string
        /** The name of the counter. */
        "name": string
      }; cookie?: never }
      requestBody?: never
      responses: {
        200: { headers: { [name: string]: unknown }; content: { "application/json": CounterParts } }
        401: { headers: { [name: string]: unknown }; content: { "application/problem+json": Problem } }
        403: { headers: { [name: string]: unknown }; content: { "application/problem+json": Problem } }
        default: { headers: { [name: string]: unknown }; content: { "application/problem+json": Problem } }
      }
    }
    put?: never
    /** Bring in what another cluster has added to a counter */
    post: {
      parameters: { query?: never; header?: {
        /** A text of your own for this request. When it comes again under it, it is answered as before. */
        "Idempotency-Key"?: string
        /** The name of a lock: nothing is changed where another was given it after you. */
        "Fence-Lock"?: string
        /** The token that you have of that lock. */
        "Fence-Token"?: number
      }; path: {
        /** The namespace of the counters: letters, digits, dots, hyphens, underscores. */
        "namespace": string
        /** The name of the counter. */
        "name": string
      }; cookie?: never }
      requestBody: { content: { "application/json": ImportedPart } }
      responses: {
        200: { headers: { [name: string]: unknown }; content: { "application/json": Counter } }
        401: { headers: { [name: string]: unknown }; content: { "application/problem+json": Problem } }
        403: { headers: { [name: string]: unknown }; content: { "application/problem+json": Problem } }
        default: { headers: { [name: string]: unknown }; content: { "application/problem+json": Problem } }
      }
    }
    delete?: never
  }
  "/v1/counter-namespaces/{namespace}/recount": {
    /** Count counters again, and compare */
    get: {
      parameters: { query?: {
        /** Only this counter. */
        "name"?: string
        /** Only counters whose names begin with this. */
        "prefix"?: string
      }; header?: never; path: {
        /** The namespace of the counters: letters, digits, dots, hyphens, underscores. */
        "namespace": string
      }; cookie?: never }
      requestBody?: never
      responses: {
        200: { headers: { [name: string]: unknown }; content: { "text/event-stream": string } }
        401: { headers: { [name: string]: unknown }; content: { "application/problem+json": Problem } }
        403: { headers: { [name: string]: unknown }; content: { "application/problem+json": Problem } }
        default: { headers: { [name: string]: unknown }; content: { "application/problem+json": Problem } }
      }
    }
    put?: never
    post?: never
    delete?: never
  }
  "/v1/locks": {
    /** List the locks that are held */
    get: {
      parameters: { query?: {
        /** Only locks whose names begin with this. */
        "prefix"?: string
        /** The `next` of the page before. */
        "cursor"?: string
        /** The most locks of a page. */
        "limit"?: number
      }; header?: never; path?: never; cookie?: never }
      requestBody?: never
      responses: {
        200: { headers: { [name: string]: unknown }; content: { "application/json": LockPage } }
        401: { headers: { [name: string]: unknown }; content: { "application/problem+json": Problem } }
        403: { headers: { [name: string]: unknown }; content: { "application/problem+json": Problem } }
        default: { headers: { [name: string]: unknown }; content: { "application/problem+json": Problem } }
      }
    }
    put?: never
    post?: never
    delete?: never
  }
  "/v1/locks/{name}": {
    /** Show who holds a lock */
    get: {
      parameters: { query?: never; header?: never; path: {
        /** The name of the lock: up to 200 letters, digits, dots, hyphens, underscores. */
        "name": string
      }; cookie?: never }
      requestBody?: never
      responses: {
        200: { headers: { [name: string]: unknown }; content: { "application/json": Lock } }
        401: { headers: { [name: string]: unknown }; content: { "application/problem+json": Problem } }
        403: { headers: { [name: string]: unknown }; content: { "application/problem+json": Problem } }
        default: { headers: { [name: string]: unknown }; content: { "application/problem+json": Problem } }
      }
    }
    /** Acquire a lock */
    put: {
      parameters: { query?: never; header?: {
        /** A text of your own for this request. When it comes again under it, it is answered as before. */
        "Idempotency-Key"?: string
        /** The name of a lock: nothing is changed where another was given it after you. */
        "Fence-Lock"?: string
        /** The token that you have of that lock. */
        "Fence-Token"?: number
      }; path: {
        /** The name of the lock: up to 200 letters, digits, dots, hyphens, underscores. */
        "name": string
      }; cookie?: never }
      requestBody: { content: { "application/json": LockRequest } }
      responses: {
        200: { headers: { [name: string]: unknown }; content: { "application/json": HeldLock } }
        401: { headers: { [name: string]: unknown }; content: { "application/problem+json": Problem } }
        403: { headers: { [name: string]: unknown }; content: { "application/problem+json": Problem } }
        default: { headers: { [name: string]: unknown }; content: { "application/problem+json": Problem } }
      }
    }
    post?: never
    /** Release a lock */
    delete: {
      parameters: { query?: {
        /** The fencing token: larger than that of whoever had the lock before. */
        "token"?: number
      }; header?: {
        /** A text of your own for this request. When it comes again under it, it is answered as before. */
        "Idempotency-Key"?: string
        /** The name of a lock: nothing is changed where another was given it after you. */
        "Fence-Lock"?: string
        /** The token that you have of that lock. */
        "Fence-Token"?: number
      }; path: {
        /** The name of the lock: up to 200 letters, digits, dots, hyphens, underscores. */
        "name": string
      }; cookie?: never }
      requestBody?: never
      responses: {
        200: { headers: { [name: string]: unknown }; content: { "application/json": ReleasedLock } }
        401: { headers: { [name: string]: unknown }; content: { "application/problem+json": Problem } }
        403: { headers: { [name: string]: unknown }; content: { "application/problem+json": Problem } }
        default: { headers: { [name: string]: unknown }; content: { "application/problem+json": Problem } }
      }
    }
  }
  "/v1/locks/{name}/renew": {
    get?: never
    put?: never
    /** Renew a lock */
    post: {
      parameters: { query?: never; header?: {
        /** A text of your own for this request. When it comes again under it, it is answered as before. */
        "Idempotency-Key"?: string
        /** The name of a lock: nothing is changed where another was given it after you. */
        "Fence-Lock"?: string
        /** The token that you have of that lock. */
        "Fence-Token"?: number
      }; path: {
        /** The name of the lock: up to 200 letters, digits, dots, hyphens, underscores. */
        "name": string
      }; cookie?: never }
      requestBody: { content: { "application/json": LockRenewal } }
      responses: {
        200: { headers: { [name: string]: unknown }; content: { "application/json": HeldLock } }
        401: { headers: { [name: string]: unknown }; content: { "application/problem+json": Problem } }
        403: { headers: { [name: string]: unknown }; content: { "application/problem+json": Problem } }
        default: { headers: { [name: string]: unknown }; content: { "application/problem+json": Problem } }
      }
    }
    delete?: never
  }
  "/v1/locks/{name}/watch": {
    /** Watch who holds a lock */
    get: {
      parameters: { query?: never; header?: never; path: {
        /** The name of the lock: up to 200 letters, digits, dots, hyphens, underscores. */
        "name": string
      }; cookie?: never }
      requestBody?: never
      responses: {
        200: { headers: { [name: string]: unknown }; content: { "text/event-stream": string } }
        401: { headers: { [name: string]: unknown }; content: { "application/problem+json": Problem } }
        403: { headers: { [name: string]: unknown }; content: { "application/problem+json": Problem } }
        default: { headers: { [name: string]: unknown }; content: { "application/problem+json": Problem } }
      }
    }
    put?: never
    post?: never
    delete?: never
  }
  "/v1/delayed/{topic}": {
    /** List the records that wait */
    get: {
      parameters: { query?: {
        /** The `next` of the page before. */
        "cursor"?: string
        /** The most records of a page; 0: only how many wait. */
        "limit"?: number
      }; header?: never; path: {
        /** The waiting room: a topic with `delayed.target`. */
        "topic": string
      }; cookie?: never }
      requestBody?: never
      responses: {
        200: { headers: { [name: string]: unknown }; content: { "application/json": DelayedPage } }
        401: { headers: { [name: string]: unknown }; content: { "application/problem+json": Problem } }
        403: { headers: { [name: string]: unknown }; content: { "application/problem+json": Problem } }
        default: { headers: { [name: string]: unknown }; content: { "application/problem+json": Problem } }
      }
    }
    put?: never
    post?: never
    delete?: never
  }
  "/v1/delayed/{topic}/{schedule_id}": {
    get?: never
    put?: never
    post?: never
    /** Take back a record that waits */
    delete: {
      parameters: { query?: never; header?: {
        /** A text of your own for this request. When it comes again under it, it is answered as before. */
        "Idempotency-Key"?: string
        /** The name of a lock: nothing is changed where another was given it after you. */
        "Fence-Lock"?: string
        /** The token that you have of that lock. */
        "Fence-Token"?: number
      }; path: {
        /** The waiting room: a topic with `delayed.target`. */
        "topic": string
        /** The `schedule-id` that the record has brought, or else its partition and offset, as `0-17`. */
        "schedule_id": string
      }; cookie?: never }
      requestBody?: never
      responses: {
        200: { headers: { [name: string]: unknown }; content: { "application/json": CancelledRecord } }
        401: { headers: { [name: string]: unknown }; content: { "application/problem+json": Problem } }
        403: { headers: { [name: string]: unknown }; content: { "application/problem+json": Problem } }
        default: { headers: { [name: string]: unknown }; content: { "application/problem+json": Problem } }
      }
    }
  }
  "/v1/schedules": {
    /** List schedules */
    get: {
      parameters: { query?: {
        /** Only schedules whose names begin with this. */
        "prefix"?: string
        /** The `next` of the page before. */
        "cursor"?: string
        /** The most schedules of a page. */
        "limit"?: number
      }; header?: never; path?: never; cookie?: never }
      requestBody?: never
      responses: {
        200: { headers: { [name: string]: unknown }; content: { "application/json": SchedulePage } }
        401: { headers: { [name: string]: unknown }; content: { "application/problem+json": Problem } }
        403: { headers: { [name: string]: unknown }; content: { "application/problem+json": Problem } }
        default: { headers: { [name: string]: unknown }; content: { "application/problem+json": Problem } }
      }
    }
    put?: never
    /** Make or change several schedules, all or none */
    post: {
      parameters: { query?: never; header?: {
        /** A text of your own for this request. When it comes again under it, it is answered as before. */
        "Idempotency-Key"?: string
        /** The name of a lock: nothing is changed where another was given it after you. */
        "Fence-Lock"?: string
        /** The token that you have of that lock. */
        "Fence-Token"?: number
      }; path?: never; cookie?: never }
      requestBody: { content: { "application/json": NewSchedules } }
      responses: {
        200: { headers: { [name: string]: unknown }; content: { "application/json": Schedules } }
        401: { headers: { [name: string]: unknown }; content: { "application/problem+json": Problem } }
        403: { headers: { [name: string]: unknown }; content: { "application/problem+json": Problem } }
        default: { headers: { [name: string]: unknown }; content: { "application/problem+json": Problem } }
      }
    }
    delete?: never
  }
  "/v1/schedules/{id}": {
    /** Show a schedule */
    get: {
      parameters: { query?: never; header?: {
        /** The ETag of what you have: the answer is 304 where that is the same. */
        "If-None-Match"?: string
      }; path: {
        /** The name of the schedule: up to 200 letters, digits, dots, hyphens, underscores. */
        "id": string
      }; cookie?: never }
      requestBody?: never
      responses: {
        200: { headers: { "ETag"?: string; [name: string]: unknown }; content: { "application/json": Schedule } }
        304: { headers: { [name: string]: unknown }; content?: never }
        401: { headers: { [name: string]: unknown }; content: { "application/problem+json": Problem } }
        403: { headers: { [name: string]: unknown }; content: { "application/problem+json": Problem } }
        default: { headers: { [name: string]: unknown }; content: { "application/problem+json": Problem } }
      }
    }
    /** Make a schedule, or change it */
    put: {
      parameters: { query?: never; header?: {
        /** A text of your own for this request. When it comes again under it, it is answered as before. */
        "Idempotency-Key"?: string
        /** The name of a lock: nothing is changed where another was given it after you. */
        "Fence-Lock"?: string
        /** The token that you have of that lock. */
        "Fence-Token"?: number
        /** The ETag of what is to be changed: where it is another by now, nothing is. */
        "If-Match"?: string
        /** `*`: only where there is none yet. */
        "If-None-Match"?: string
      }; path: {
        /** The name of the schedule: up to 200 letters, digits, dots, hyphens, underscores. */
        "id": string
      }; cookie?: never }
      requestBody: { content: { "application/json": NewSchedule } }
      responses: {
        200: { headers: { "ETag"?: string; [name: string]: unknown }; content: { "application/json": Schedule } }
        201: { headers: { "ETag"?: string; [name: string]: unknown }; content: { "application/json": Schedule } }
        401: { headers: { [name: string]: unknown }; content: { "application/problem+json": Problem } }
        403: { headers: { [name: string]: unknown }; content: { "application/problem+json": Problem } }
        default: { headers: { [name: string]: unknown }; content: { "application/problem+json": Problem } }
      }
    }
    post?: never
    /** Delete a schedule */
    delete: {
      parameters: { query?: never; header?: {
        /** A text of your own for this request. When it comes again under it, it is answered as before. */
        "Idempotency-Key"?: string
        /** The name of a lock: nothing is changed where another was given it after you. */
        "Fence-Lock"?: string
        /** The token that you have of that lock. */
        "Fence-Token"?: number
        /** The ETag of what is to be changed: where it is another by now, nothing is. */
        "If-Match"?: string
        /** `*`: only where there is none yet. */
        "If-None-Match"?: string
      }; path: {
        /** The name of the schedule: up to 200 letters, digits, dots, hyphens, underscores. */
        "id": string
      }; cookie?: never }
      requestBody?: never
      responses: {
        200: { headers: { [name: string]: unknown }; content: { "application/json": Schedule } }
        401: { headers: { [name: string]: unknown }; content: { "application/problem+json": Problem } }
        403: { headers: { [name: string]: unknown }; content: { "application/problem+json": Problem } }
        default: { headers: { [name: string]: unknown }; content: { "application/problem+json": Problem } }
      }
    }
  }
  "/v1/schedules/{id}/preview": {
    /** Show when a schedule runs next */
    get: {
      parameters: { query?: {
        /** So many runs. */
        "n"?: number
      }; header?: never; path: {
        /** The name of the schedule: up to 200 letters, digits, dots, hyphens, underscores. */
        "id": string
      }; cookie?: never }
      requestBody?: never
      responses: {
        200: { headers: { [name: string]: unknown }; content: { "application/json": NextRuns } }
        401: { headers: { [name: string]: unknown }; content: { "application/problem+json": Problem } }
        403: { headers: { [name: string]: unknown }; content: { "application/problem+json": Problem } }
        default: { headers: { [name: string]: unknown }; content: { "application/problem+json": Problem } }
      }
    }
    put?: never
    post?: never
    delete?: never
  }
  "/v1/schedules/{id}/pause": {
    get?: never
    put?: never
    /** Have a schedule run no more until it is resumed */
    post: {
      parameters: { query?: never; header?: {
        /** A text of your own for this request. When it comes again under it, it is answered as before. */
        "Idempotency-Key"?: string
        /** The name of a lock: nothing is changed where another was given it after you. */
        "Fence-Lock"?: string
        /** The token that you have of that lock. */
        "Fence-Token"?: number
      }; path: {
        /** The name of the schedule: up to 200 letters, digits, dots, hyphens, underscores. */
        "id": string
      }; cookie?: never }
      requestBody?: never
      responses: {
        200: { headers: { [name: string]: unknown }; content: { "application/json": Schedule } }
        401: { headers: { [name: string]: unknown }; content: { "application/problem+json": Problem } }
        403: { headers: { [name: string]: unknown }; content: { "application/problem+json": Problem } }
        default: { headers: { [name: string]: unknown }; content: { "application/problem+json": Problem } }
      }
    }
    delete?: never
  }
  "/v1/schedules/{id}/resume": {
    get?: never
    put?: never
    /** Have a paused schedule run again, from now on */
    post: {
      parameters: { query?: never; header?: {
        /** A text of your own for this request. When it comes again under it, it is answered as before. */
        "Idempotency-Key"?: string
        /** The name of a lock: nothing is changed where another was given it after you. */
        "Fence-Lock"?: string
        /** The token that you have of that lock. */
        "Fence-Token"?: number
      }; path: {
        /** The name of the schedule: up to 200 letters, digits, dots, hyphens, underscores. */
        "id": string
      }; cookie?: never }
      requestBody?: never
      responses: {
        200: { headers: { [name: string]: unknown }; content: { "application/json": Schedule } }
        401: { headers: { [name: string]: unknown }; content: { "application/problem+json": Problem } }
        403: { headers: { [name: string]: unknown }; content: { "application/problem+json": Problem } }
        default: { headers: { [name: string]: unknown }; content: { "application/problem+json": Problem } }
      }
    }
    delete?: never
  }
  "/v1/schedules/{id}/trigger": {
    get?: never
    put?: never
    /** Have a schedule run now */
    post: {
      parameters: { query?: never; header?: {
        /** A text of your own for this request. When it comes again under it, it is answered as before. */
        "Idempotency-Key"?: string
        /** The name of a lock: nothing is changed where another was given it after you. */
        "Fence-Lock"?: string
        /** The token that you have of that lock. */
        "Fence-Token"?: number
      }; path: {
        /** The name of the schedule: up to 200 letters, digits, dots, hyphens, underscores. */
        "id": string
      }; cookie?: never }
      requestBody?: never
      responses: {
        200: { headers: { [name: string]: unknown }; content: { "application/json": TriggeredRun } }
        401: { headers: { [name: string]: unknown }; content: { "application/problem+json": Problem } }
        403: { headers: { [name: string]: unknown }; content: { "application/problem+json": Problem } }
        default: { headers: { [name: string]: unknown }; content: { "application/problem+json": Problem } }
      }
    }
    delete?: never
  }
  "/v1/schedules/{id}/backfill": {
    get?: never
    put?: never
    /** Have a schedule run for times that are past */
    post: {
      parameters: { query?: never; header?: {
        /** A text of your own for this request. When it comes again under it, it is answered as before. */
        "Idempotency-Key"?: string
        /** The name of a lock: nothing is changed where another was given it after you. */
        "Fence-Lock"?: string
        /** The token that you have of that lock. */
        "Fence-Token"?: number
      }; path: {
        /** The name of the schedule: up to 200 letters, digits, dots, hyphens, underscores. */
        "id": string
      }; cookie?: never }
      requestBody: { content: { "application/json": Backfill } }
      responses: {
        200: { headers: { [name: string]: unknown }; content: { "application/json": BackfilledRuns } }
        401: { headers: { [name: string]: unknown }; content: { "application/problem+json": Problem } }
        403: { headers: { [name: string]: unknown }; content: { "application/problem+json": Problem } }
        default: { headers: { [name: string]: unknown }; content: { "application/problem+json": Problem } }
      }
    }
    delete?: never
  }
  "/v1/runs": {
    /** List the last runs of schedules */
    get: {
      parameters: { query?: {
        /** Only the runs of this schedule. */
        "schedule"?: string
        /** Only runs that are in this state. */
        "state"?: "buffered" | "available" | "running" | "retrying" | "completed" | "failed" | "cancelled"
        /** The `next` of the page before. */
        "cursor"?: string
        /** The page ends behind the schedule with which it has so many. */
        "limit"?: number
      }; header?: never; path?: never; cookie?: never }
      requestBody?: never
      responses: {
        200: { headers: { [name: string]: unknown }; content: { "application/json": RunPage } }
        401: { headers: { [name: string]: unknown }; content: { "application/problem+json": Problem } }
        403: { headers: { [name: string]: unknown }; content: { "application/problem+json": Problem } }
        default: { headers: { [name: string]: unknown }; content: { "application/problem+json": Problem } }
      }
    }
    put?: never
    post?: never
    delete?: never
  }
  "/v1/workers/{worker}/take": {
    get?: never
    put?: never
    /** Take a run that is to be done, or wait for one */
    post: {
      parameters: { query?: never; header?: {
        /** A text of your own for this request. When it comes again under it, it is answered as before. */
        "Idempotency-Key"?: string
        /** The name of a lock: nothing is changed where another was given it after you. */
        "Fence-Lock"?: string
        /** The token that you have of that lock. */
        "Fence-Token"?: number
      }; path: {
        /** The name that schedules have as `worker` of their target. */
        "worker": string
      }; cookie?: never }
      requestBody: { content: { "application/json": TakeRun } }
      responses: {
        200: { headers: { [name: string]: unknown }; content: { "application/json": Taken } }
        401: { headers: { [name: string]: unknown }; content: { "application/problem+json": Problem } }
        403: { headers: { [name: string]: unknown }; content: { "application/problem+json": Problem } }
        default: { headers: { [name: string]: unknown }; content: { "application/problem+json": Problem } }
      }
    }
    delete?: never
  }
  "/v1/runs/{run_id}/renew": {
    get?: never
    put?: never
    /** Keep a run, and hear whether it is to be stopped */
    post: {
      parameters: { query?: never; header?: {
        /** A text of your own for this request. When it comes again under it, it is answered as before. */
        "Idempotency-Key"?: string
        /** The name of a lock: nothing is changed where another was given it after you. */
        "Fence-Lock"?: string
        /** The token that you have of that lock. */
        "Fence-Token"?: number
      }; path: {
        /** The id of the run. */
        "run_id": string
      }; cookie?: never }
      requestBody: { content: { "application/json": HeldRun } }
      responses: {
        200: { headers: { [name: string]: unknown }; content: { "application/json": Run } }
        401: { headers: { [name: string]: unknown }; content: { "application/problem+json": Problem } }
        403: { headers: { [name: string]: unknown }; content: { "application/problem+json": Problem } }
        default: { headers: { [name: string]: unknown }; content: { "application/problem+json": Problem } }
      }
    }
    delete?: never
  }
  "/v1/runs/{run_id}/complete": {
    get?: never
    put?: never
    /** Tell that a run is done */
    post: {
      parameters: { query?: never; header?: {
        /** A text of your own for this request. When it comes again under it, it is answered as before. */
        "Idempotency-Key"?: string
        /** The name of a lock: nothing is changed where another was given it after you. */
        "Fence-Lock"?: string
        /** The token that you have of that lock. */
        "Fence-Token"?: number
      }; path: {
        /** The id of the run. */
        "run_id": string
      }; cookie?: never }
      requestBody: { content: { "application/json": HeldRun } }
      responses: {
        200: { headers: { [name: string]: unknown }; content: { "application/json": Run } }
        401: { headers: { [name: string]: unknown }; content: { "application/problem+json": Problem } }
        403: { headers: { [name: string]: unknown }; content: { "application/problem+json": Problem } }
        default: { headers: { [name: string]: unknown }; content: { "application/problem+json": Problem } }
      }
    }
    delete?: never
  }
  "/v1/runs/{run_id}/fail": {
    get?: never
    put?: never
    /** Tell that a run has failed */
    post: {
      parameters: { query?: never; header?: {
        /** A text of your own for this request. When it comes again under it, it is answered as before. */
        "Idempotency-Key"?: string
        /** The name of a lock: nothing is changed where another was given it after you. */
        "Fence-Lock"?: string
        /** The token that you have of that lock. */
        "Fence-Token"?: number
      }; path: {
        /** The id of the run. */
        "run_id": string
      }; cookie?: never }
      requestBody: { content: { "application/json": FailedRun } }
      responses: {
        200: { headers: { [name: string]: unknown }; content: { "application/json": Run } }
        401: { headers: { [name: string]: unknown }; content: { "application/problem+json": Problem } }
        403: { headers: { [name: string]: unknown }; content: { "application/problem+json": Problem } }
        default: { headers: { [name: string]: unknown }; content: { "application/problem+json": Problem } }
      }
    }
    delete?: never
  }
  "/v1/webhooks": {
    /** List webhooks */
    get: {
      parameters: { query?: {
        /** Only webhooks whose names begin with this. */
        "prefix"?: string
        /** The `next` of the page before. */
        "cursor"?: string
        /** The most webhooks of a page. */
        "limit"?: number
      }; header?: never; path?: never; cookie?: never }
      requestBody?: never
      responses: {
        200: { headers: { [name: string]: unknown }; content: { "application/json": WebhookPage } }
        401: { headers: { [name: string]: unknown }; content: { "application/problem+json": Problem } }
        403: { headers: { [name: string]: unknown }; content: { "application/problem+json": Problem } }
        default: { headers: { [name: string]: unknown }; content: { "application/problem+json": Problem } }
      }
    }
    put?: never
    /** Make or change several webhooks, each by itself */
    post: {
      parameters: { query?: never; header?: {
        /** A text of your own for this request. When it comes again under it, it is answered as before. */
        "Idempotency-Key"?: string
        /** The name of a lock: nothing is changed where another was given it after you. */
        "Fence-Lock"?: string
        /** The token that you have of that lock. */
        "Fence-Token"?: number
      }; path?: never; cookie?: never }
      requestBody: { content: { "application/json": NewWebhooks } }
      responses: {
        200: { headers: { [name: string]: unknown }; content: { "application/json": PutWebhooks } }
        401: { headers: { [name: string]: unknown }; content: { "application/problem+json": Problem } }
        403: { headers: { [name: string]: unknown }; content: { "application/problem+json": Problem } }
        default: { headers: { [name: string]: unknown }; content: { "application/problem+json": Problem } }
      }
    }
    delete?: never
  }
  "/v1/webhooks/{id}": {
    /** Show a webhook */
    get: {
      parameters: { query?: never; header?: {
        /** The ETag of what you have: the answer is 304 where that is the same. */
        "If-None-Match"?: string
      }; path: {
        /** The name of the webhook: up to 200 letters, digits, dots, hyphens, underscores. */
        "id": string
      }; cookie?: never }
      requestBody?: never
      responses: {
        200: { headers: { "ETag"?: string; [name: string]: unknown }; content: { "application/json": Webhook } }
        304: { headers: { [name: string]: unknown }; content?: never }
        401: { headers: { [name: string]: unknown }; content: { "application/problem+json": Problem } }
        403: { headers: { [name: string]: unknown }; content: { "application/problem+json": Problem } }
        default: { headers: { [name: string]: unknown }; content: { "application/problem+json": Problem } }
      }
    }
    /** Make a webhook, or change it */
    put: {
      parameters: { query?: never; header?: {
        /** A text of your own for this request. When it comes again under it, it is answered as before. */
        "Idempotency-Key"?: string
        /** The name of a lock: nothing is changed where another was given it after you. */
        "Fence-Lock"?: string
        /** The token that you have of that lock. */
        "Fence-Token"?: number
        /** The ETag of what is to be changed: where it is another by now, nothing is. */
        "If-Match"?: string
        /** `*`: only where there is none yet. */
        "If-None-Match"?: string
      }; path: {
        /** The name of the webhook: up to 200 letters, digits, dots, hyphens, underscores. */
        "id": string
      }; cookie?: never }
      requestBody: { content: { "application/json": NewWebhook } }
      responses: {
        200: { headers: { "ETag"?: string; [name: string]: unknown }; content: { "application/json": Webhook } }
        201: { headers: { "ETag"?: string; [name: string]: unknown }; content: { "application/json": Webhook } }
        401: { headers: { [name: string]: unknown }; content: { "application/problem+json": Problem } }
        403: { headers: { [name: string]: unknown }; content: { "application/problem+json": Problem } }
        default: { headers: { [name: string]: unknown }; content: { "application/problem+json": Problem } }
      }
    }
    post?: never
    /** Delete a webhook */
    delete: {
      parameters: { query?: never; header?: {
        /** A text of your own for this request. When it comes again under it, it is answered as before. */
        "Idempotency-Key"?: string
        /** The name of a lock: nothing is changed where another was given it after you. */
        "Fence-Lock"?: string
        /** The token that you have of that lock. */
        "Fence-Token"?: number
        /** The ETag of what is to be changed: where it is another by now, nothing is. */
        "If-Match"?: string
        /** `*`: only where there is none yet. */
        "If-None-Match"?: string
      }; path: {
        /** The name of the webhook: up to 200 letters, digits, dots, hyphens, underscores. */
        "id": string
      }; cookie?: never }
      requestBody?: never
      responses: {
        200: { headers: { [name: string]: unknown }; content: { "application/json": Webhook } }
        401: { headers: { [name: string]: unknown }; content: { "application/problem+json": Problem } }
        403: { headers: { [name: string]: unknown }; content: { "application/problem+json": Problem } }
        default: { headers: { [name: string]: unknown }; content: { "application/problem+json": Problem } }
      }
    }
  }
  "/v1/webhooks/{id}/pause": {
    get?: never
    put?: never
    /** Send nothing to a webhook until it is resumed */
    post: {
      parameters: { query?: never; header?: {
        /** A text of your own for this request. When it comes again under it, it is answered as before. */
        "Idempotency-Key"?: string
        /** The name of a lock: nothing is changed where another was given it after you. */
        "Fence-Lock"?: string
        /** The token that you have of that lock. */
        "Fence-Token"?: number
      }; path: {
        /** The name of the webhook: up to 200 letters, digits, dots, hyphens, underscores. */
        "id": string
      }; cookie?: never }
      requestBody?: never
      responses: {
        200: { headers: { [name: string]: unknown }; content: { "application/json": Webhook } }
        401: { headers: { [name: string]: unknown }; content: { "application/problem+json": Problem } }
        403: { headers: { [name: string]: unknown }; content: { "application/problem+json": Problem } }
        default: { headers: { [name: string]: unknown }; content: { "application/problem+json": Problem } }
      }
    }
    delete?: never
  }
  "/v1/webhooks/{id}/resume": {
    get?: never
    put?: never
    /** Send to a webhook again, which is paused or disabled, all that has come meanwhile */
    post: {
      parameters: { query?: never; header?: {
        /** A text of your own for this request. When it comes again under it, it is answered as before. */
        "Idempotency-Key"?: string
        /** The name of a lock: nothing is changed where another was given it after you. */
        "Fence-Lock"?: string
        /** The token that you have of that lock. */
        "Fence-Token"?: number
      }; path: {
        /** The name of the webhook: up to 200 letters, digits, dots, hyphens, underscores. */
        "id": string
      }; cookie?: never }
      requestBody?: never
      responses: {
        200: { headers: { [name: string]: unknown }; content: { "application/json": Webhook } }
        401: { headers: { [name: string]: unknown }; content: { "application/problem+json": Problem } }
        403: { headers: { [name: string]: unknown }; content: { "application/problem+json": Problem } }
        default: { headers: { [name: string]: unknown }; content: { "application/problem+json": Problem } }
      }
    }
    delete?: never
  }
  "/v1/webhooks/{id}/rotate": {
    get?: never
    put?: never
    /** Give a webhook a new secret, beside which the former ones sign for a while */
    post: {
      parameters: { query?: never; header?: {
        /** A text of your own for this request. When it comes again under it, it is answered as before. */
        "Idempotency-Key"?: string
        /** The name of a lock: nothing is changed where another was given it after you. */
        "Fence-Lock"?: string
        /** The token that you have of that lock. */
        "Fence-Token"?: number
      }; path: {
        /** The name of the webhook: up to 200 letters, digits, dots, hyphens, underscores. */
        "id": string
      }; cookie?: never }
      requestBody: { content: { "application/json": SecretRotation } }
      responses: {
        200: { headers: { [name: string]: unknown }; content: { "application/json": Webhook } }
        401: { headers: { [name: string]: unknown }; content: { "application/problem+json": Problem } }
        403: { headers: { [name: string]: unknown }; content: { "application/problem+json": Problem } }
        default: { headers: { [name: string]: unknown }; content: { "application/problem+json": Problem } }
      }
    }
    delete?: never
  }
  "/v1/webhooks/{id}/test": {
    get?: never
    put?: never
    /** Send an example to a webhook now, and show the answer */
    post: {
      parameters: { query?: never; header?: never; path: {
        /** The name of the webhook: up to 200 letters, digits, dots, hyphens, underscores. */
        "id": string
      }; cookie?: never }
      requestBody: { content: { "application/json": WebhookTrial } }
      responses: {
        200: { headers: { [name: string]: unknown }; content: { "application/json": TriedWebhook } }
        401: { headers: { [name: string]: unknown }; content: { "application/problem+json": Problem } }
        403: { headers: { [name: string]: unknown }; content: { "application/problem+json": Problem } }
        default: { headers: { [name: string]: unknown }; content: { "application/problem+json": Problem } }
      }
    }
    delete?: never
  }
  "/v1/webhooks/{id}/replay": {
    get?: never
    put?: never
    /** Send records to a webhook again */
    post: {
      parameters: { query?: never; header?: {
        /** A text of your own for this request. When it comes again under it, it is answered as before. */
        "Idempotency-Key"?: string
        /** The name of a lock: nothing is changed where another was given it after you. */
        "Fence-Lock"?: string
        /** The token that you have of that lock. */
        "Fence-Token"?: number
      }; path: {
        /** The name of the webhook: up to 200 letters, digits, dots, hyphens, underscores. */
        "id": string
      }; cookie?: never }
      requestBody: { content: { "application/json": WebhookReplay } }
      responses: {
        200: { headers: { [name: string]: unknown }; content: { "application/json": ReplayedRecords } }
        401: { headers: { [name: string]: unknown }; content: { "application/problem+json": Problem } }
        403: { headers: { [name: string]: unknown }; content: { "application/problem+json": Problem } }
        default: { headers: { [name: string]: unknown }; content: { "application/problem+json": Problem } }
      }
    }
    delete?: never
  }
  "/v1/webhooks/{id}/attempts": {
    /** List the attempts to deliver to a webhook, newest first */
    get: {
      parameters: { query?: {
        /** Only attempts with this outcome. */
        "state"?: "delivered" | "failed" | "throttled" | "gone" | "dead" | "missed" | "breaker" | "disabled"
        /** Only attempts to deliver this message. */
        "message"?: string
        /** Only attempts since then. */
        "since"?: string
        /** The `next` of the page before. */
        "cursor"?: string
        /** The most attempts of a page. */
        "limit"?: number
      }; header?: never; path: {
        /** The name of the webhook: up to 200 letters, digits, dots, hyphens, underscores. */
        "id": string
      }; cookie?: never }
      requestBody?: never
      responses: {
        200: { headers: { [name: string]: unknown }; content: { "application/json": AttemptPage } }
        401: { headers: { [name: string]: unknown }; content: { "application/problem+json": Problem } }
        403: { headers: { [name: string]: unknown }; content: { "application/problem+json": Problem } }
        default: { headers: { [name: string]: unknown }; content: { "application/problem+json": Problem } }
      }
    }
    put?: never
    post?: never
    delete?: never
  }
  "/openapi.json": {
    /** This description */
    get: {
      parameters: { query?: never; header?: never; path?: never; cookie?: never }
      requestBody?: never
      responses: {
        200: { headers: { [name: string]: unknown }; content: { "application/json": {
          [name: string]: unknown
        } } }
        default: { headers: { [name: string]: unknown }; content: { "application/problem+json": Problem } }
      }
    }
    put?: never
    post?: never
    delete?: never
  }
  "/docs": {
    /** This description for people */
    get: {
      parameters: { query?: never; header?: never; path?: never; cookie?: never }
      requestBody?: never
      responses: {
        200: { headers: { [name: string]: unknown }; content: { "text/html": string } }
        default: { headers: { [name: string]: unknown }; content: { "application/problem+json": Problem } }
      }
    }
    put?: never
    post?: never
    delete?: never
  }
}
