import {
  arrayOf,
  boolean,
  definitionName,
  enumOf,
  exactObject,
  integer,
  nonNegativeInteger,
  nullableInteger,
  nullableNumber,
  nullableString,
  OWNER_SCHEMA,
  object,
  string,
  withOptional,
} from '../../../endpoint/json-schemas.ts'

const PEM = { minLength: 1, maxLength: 65_536 } as const
const NAME = { type: 'string', minLength: 1, maxLength: 255 } as const
const names = (description: string, maxItems = 100) => arrayOf(NAME, description, { maxItems })
const KEPT = 'Stored encrypted and never returned. Omit it to keep the stored value.'
const MECHANISM = enumOf(['plain', 'scram-sha-256', 'scram-sha-512'], 'The SASL mechanism.')
const USERNAME = string('The user name at the source.', { minLength: 1, maxLength: 1_000 })
const CERTIFICATES = {
  ca: string('The trusted CAs, as PEM. Default: the CAs of Node.js.', PEM),
  cert: string('The client certificate chain, as PEM.', PEM),
}

/** Messages put a link's name into commands to copy, where it must not look like an option. */
export const LINK_PARAMETERS = {
  name: { ...definitionName('link'), pattern: '^[A-Za-z0-9][A-Za-z0-9._-]{0,199}$' },
}

const SERVICES = exactObject('LinkServices', {
  description: 'What the link shares with the built-in services of another Millrace cluster.',
  properties: {
    urls: arrayOf(NAME, "The other cluster's HTTP addresses, such as `https://eu.example:9644`.", {
      minItems: 1,
      maxItems: 16,
    }),
    counters: names('The counter namespaces whose contributions this cluster merges.'),
    limits: names('The rate limit domains whose home is the other cluster.'),
  },
  required: ['urls'],
})

const BOOTSTRAP = arrayOf(NAME, "The source's Kafka addresses, as `host:port`.", {
  minItems: 1,
  maxItems: 16,
})
const SELECTION = {
  topics: names('The source topics to mirror. `*` matches any characters.'),
  exclude_topics: names('The source topics not to mirror. `*` matches any characters.'),
  prefix: string('Prepended to the name of each mirror topic.', { pattern: '^[A-Za-z0-9._-]{0,100}$' }),
  groups: names('The groups whose offsets are copied. `*` matches any characters. Default: all.'),
  exclude_groups: names('The groups whose offsets are not copied. `*` matches any characters.'),
  copy_acls: boolean('Whether the ACLs of these topics and groups are copied.'),
}
const OPTIONAL = {
  bytes_per_second_max: integer('The maximum fetch rate of each broker. Default: no limit.', { minimum: 1 }),
  services: SERVICES,
}

export const LINK_DEFINITION_SCHEMA = exactObject('LinkDefinition', {
  description: 'The settings of a link.',
  properties: {
    bootstrap: BOOTSTRAP,
    tls: exactObject('LinkTlsSettings', {
      description: 'Connects with TLS.',
      properties: {
        ...CERTIFICATES,
        key: string(`The unencrypted private key of \`cert\`, as PEM. ${KEPT}`, PEM),
      },
      required: [],
    }),
    login: exactObject('LinkCredentials', {
      description: 'Logs in with SASL.',
      properties: {
        mechanism: MECHANISM,
        username: USERNAME,
        password: string(`The password. ${KEPT}`, { minLength: 1, maxLength: 4_096 }),
      },
      required: ['mechanism', 'username'],
    }),
    ...SELECTION,
    ...OPTIONAL,
    attach: boolean(
      'Turns existing topics into mirrors if the source has all their records, for a failback. Applies only to this request.',
    ),
  },
  required: ['bootstrap'],
})

const PROBLEM = object('LinkProblem', {
  properties: {
    severity: enumOf(['error', 'warning'], 'An error blocks adding and promoting the link.'),
    type: enumOf(['link', 'topic', 'group'], 'What the problem affects.'),
    name: string('The name of the link, local topic or group.'),
    message: string('What is not copied, and why.'),
  },
})
const PROBLEMS = arrayOf(
  PROBLEM,
  'What the link does not copy, errors first. The list is truncated after 100 entries, or 1,000 in a check.',
)

const LAG = {
  lag_records: nullableInteger(
    'The offsets that the source has and the mirror lacks. Null unless the source has responded in the last 5 s.',
  ),
  lag_seconds: nullableNumber(
    'A failover now loses the records of up to this many seconds. The value is never too low. Null if unknown.',
  ),
}
/** The states of a partition, worst first. */
export const PARTITION_STATES = [
  'diverged',
  'overtaken',
  'unavailable',
  'starting',
  'paused',
  'mirroring',
  'sealed',
] as const

const MIRROR_TOPIC = object('MirrorTopic', {
  properties: {
    name: string('The local name.'),
    source_topic: string('The name at the source.'),
    state: enumOf(PARTITION_STATES, 'The worst state of its partitions.'),
    ...LAG,
    partitions: arrayOf(
      object('MirrorPartition', {
        properties: {
          partition: nonNegativeInteger('The partition number.'),
          state: enumOf(
            PARTITION_STATES,
            '`diverged` and `overtaken` last until an operator acts. `unavailable` is retried.',
          ),
          error: nullableString('Why the partition is not being mirrored.'),
          end_offset: nullableInteger('The local high watermark.'),
          source_end_offset: nullableInteger(
            "The source's high watermark. Null unless the source has responded in the last 5 s.",
          ),
          ...LAG,
          is_verified: boolean(
            'False while the copy has a gap that the leader has not compared with the source. Only `link verify` and a promotion read the other records again.',
          ),
          skipped_records: nonNegativeInteger(
            'The offsets that the current leader has skipped, because they expired at the source before the mirror had caught up.',
          ),
        },
      }),
      'The partitions, in order.',
    ),
  },
})

export const LINK_SCHEMA = object('Link', {
  description: 'The settings and the status of a link.',
  ...withOptional(
    {
      tls: object('LinkTls', {
        description: 'Present if the link uses TLS.',
        properties: CERTIFICATES,
        required: [],
      }),
      login: object('LinkLogin', {
        description: 'Present if the link uses SASL.',
        properties: { mechanism: MECHANISM, username: USERNAME },
      }),
      ...OPTIONAL,
      owner: OWNER_SCHEMA,
      services_status: arrayOf(
        object('LinkServiceStatus', {
          properties: {
            service: enumOf(['counters', 'limits'], 'The field of `services` that has the name.'),
            name: string('The counter namespace or rate limit domain.'),
            sync_age_seconds: nullableNumber('The time since its last complete sync. Null if unknown.'),
            error: nullableString('Why it is not syncing.'),
          },
        }),
        'The state of everything in `services`, as the broker that leads it reports.',
      ),
      mirror_topics: arrayOf(
        MIRROR_TOPIC,
        'The mirror topics that you may describe. Omitted in a list of links.',
      ),
    },
    {
      name: string('The link name.'),
      bootstrap: BOOTSTRAP,
      source_cluster_id: string("The source's cluster ID."),
      ...SELECTION,
      state: enumOf(
        ['starting', 'mirroring', 'degraded', 'stopped', 'paused', 'promoting', 'promoted'],
        '`degraded`: an error is being retried. `stopped`: a partition has diverged or was overtaken by retention.',
      ),
      topic_count: nonNegativeInteger('The number of mirror topics.'),
      ...LAG,
      sync_age_seconds: nullableNumber(
        'The time since the controller last copied topics, offsets and ACLs. Null if unknown.',
      ),
      problems: PROBLEMS,
    },
  ),
})

export const CHECK_SCHEMA = object('LinkCheck', {
  description: 'What a link would and would not copy.',
  properties: {
    source_cluster_id: string("The source's cluster ID."),
    topics: arrayOf(
      object('CheckedTopic', {
        properties: {
          name: string('The local name.'),
          source_topic: string('The name at the source.'),
          action: enumOf(
            ['create', 'attach', 'keep'],
            '`keep` means that the link already mirrors the topic.',
          ),
          partitions: nonNegativeInteger('The number of partitions.'),
          size_bytes: nullableInteger('The size of one replica of a new topic, if the source reports it.'),
        },
      }),
      'The topics that would be mirrored.',
    ),
    groups: arrayOf({ type: 'string' }, 'The groups that have offsets in these topics.'),
    problems: PROBLEMS,
  },
})

export const CHOSEN_TOPICS = arrayOf(NAME, 'The local names of the mirror topics. Default: the whole link.', {
  minItems: 1,
  maxItems: 1_000,
})

export const GRANT_WRITES = boolean(
  'Also grants the pending `write` rules of the promoted topics. You can repeat the request later to do so.',
  { default: false },
)

const WRITE_RULE = object('LinkWriteRule', {
  properties: {
    topic: string('The local name.'),
    principal: string('The user or role that the source allows to write.'),
    host: string('The client address, or `*` for all.'),
    is_granted: boolean('Whether this request has granted the rule.'),
  },
})

export const PROMOTION_SCHEMA = object('LinkPromotion', {
  description: 'The result of a promotion or failover.',
  properties: {
    is_complete: boolean(
      'Whether the topics are writable, or have passed a dry run. If not, `problems` has the reasons: repeat the request.',
    ),
    lag_seconds: nullableNumber("The link's `lag_seconds` before the request."),
    topics: arrayOf(MIRROR_TOPIC, 'The last known state of the topics that were mirrors before the request.'),
    write_rules: arrayOf(WRITE_RULE, 'The copied `write` rules that were pending before the request.'),
    problems: PROBLEMS,
  },
})

export const VERIFY_REQUEST_SCHEMA = exactObject('LinkVerificationRequest', {
  properties: {
    topics: CHOSEN_TOPICS,
    max_age_ms: nonNegativeInteger(
      'A comparison that began longer ago is repeated. To poll, pass the time since your first request.',
    ),
    bytes_per_second_max: integer('The rate at which each broker reads the source.', { minimum: 1 }),
  },
  required: ['max_age_ms'],
})

export const VERIFICATION_SCHEMA = object('LinkVerification', {
  description: 'The progress or the result of a comparison with the source.',
  properties: {
    is_complete: boolean('If true, the topics equal the source unless a problem is an error.'),
    partition_count: nonNegativeInteger('The partitions that are compared.'),
    group_count: nonNegativeInteger('The groups whose offsets were compared.'),
    offsets_left: nonNegativeInteger('The offsets that the current pass has not read yet.'),
    problems: PROBLEMS,
  },
})

export const REPAIR_REQUEST_SCHEMA = exactObject('LinkRepairRequest', {
  properties: {
    action: enumOf(
      ['accept_gap', 'copy_again'],
      '`accept_gap` continues without the records that the source has deleted. `copy_again` discards all records of a partition.',
    ),
    topics: CHOSEN_TOPICS,
    partitions: arrayOf(
      { type: 'integer', minimum: 0 },
      'The partitions of `topics`. Default: those that have stopped or, for `accept_gap`, have a gap.',
      { minItems: 1, maxItems: 10_000 },
    ),
    is_erased_at_source: boolean(
      "Confirms for `copy_again` that the source has applied this cluster's expired erasure requests for `topics`.",
    ),
  },
  required: ['action'],
})

export const REPAIR_SCHEMA = object('LinkRepair', {
  description: 'The result of a repair.',
  properties: {
    partitions: arrayOf(
      object('RepairedPartition', {
        properties: {
          topic: string('The local name.'),
          partition: nonNegativeInteger('The partition number.'),
        },
      }),
      'The partitions that were changed.',
    ),
  },
})
