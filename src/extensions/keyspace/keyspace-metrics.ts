import { metricsByField } from '../../state-machine/service/status/service-metric.ts'

export const KEYSPACE_METRICS = [
  ...metricsByField({
    keys: ['millrace_keyspace_keys', 'gauge', 'Keys in the Redis keyspace.'],
    expiring: ['millrace_keyspace_expiring_keys', 'gauge', 'Redis keys that have a TTL.'],
    expired: [
      'millrace_keyspace_expired_keys_total',
      'counter',
      'Redis keys deleted because their TTL ended.',
    ],
    commands: [
      'millrace_keyspace_commands_total',
      'counter',
      'Redis commands that the leader ran, including those for the HTTP API. A script counts as one command.',
    ],
    blocked: [
      'millrace_keyspace_blocked_clients',
      'gauge',
      'Redis clients that wait in a blocking command, such as `BLPOP`, on all brokers.',
    ],
    subscriptions: [
      'millrace_keyspace_subscriptions',
      'gauge',
      'Pub/sub subscriptions to channels and patterns, on all brokers.',
    ],
  }),
  ...metricsByField(
    {
      rollbacks: [
        'millrace_keyspace_rollbacks_total',
        'counter',
        "Commands, transactions and scripts that exceeded a limit and were rolled back. The limit is `work`, `size`, `memory` (service memory), `lua` (a script's memory or stack) or `acl` (the age of the leader's ACLs).",
      ],
    },
    ['limit'],
  ),
]
