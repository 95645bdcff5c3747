import { precondition } from '../../base/assert.ts'
import {
  CLUSTER_RESOURCE_NAME,
  type Operation,
  type ResourceType,
} from '../../model/security/access-control.ts'
import { ACL_WILDCARD, type AclBinding, type ResourcePattern } from './acl-binding.ts'
import { principalOfUser } from './pattern-acls.ts'

/** Allows or denies operations on the resources of some types. */
interface Grant {
  readonly allow?: readonly Operation[]
  readonly deny?: readonly Operation[]
  readonly on: readonly ResourceType[]
  /** The text that the names start with. `{prefix}` stands for the user's prefix. Default: `{prefix}`. */
  readonly startsWith?: `${string}{prefix}${string}`
  /** Allows only the name that equals `startsWith`. */
  readonly isExact?: boolean
}

interface Preset {
  /** Everything that the preset allows. Users rely on it, so change it together with the grants. */
  readonly description: string
  /** False if the preset's task always concerns the whole cluster. */
  readonly acceptsPrefix: boolean
  readonly grants: readonly Grant[]
}

/** The permissions of each kind of client (ADR 139). A preset is copied into ordinary ACLs when it is granted. */
export const PRESETS = {
  application: {
    description:
      'create, write and read topics, with groups and transactions; save, pause and use queues; save, use and delete schedules, rate limits, counters, webhooks and portal links; use locks, and Redis keys and channels; without a prefix, also relay and delete outboxes; cannot delete or reconfigure topics, or delete groups or queues; a shorter retention of a queue deletes its finished jobs; sees the payloads and results of jobs, also in schedules, dead-letter topics, webhook attempts, and the topics and Redis keys of Celery',
    acceptsPrefix: true,
    grants: [
      { allow: ['read', 'write', 'create'], on: ['topic'] },
      { allow: ['read'], on: ['group'] },
      { allow: ['write'], on: ['transactional-id', 'lock'] },
      { allow: ['read', 'write', 'alter'], on: ['queue'] },
      { allow: ['write', 'alter', 'delete'], on: ['schedule'] },
      { allow: ['read', 'write', 'alter', 'delete'], on: ['limit', 'counter', 'webhook'] },
      { allow: ['read', 'alter'], on: ['tenant'] },
      { allow: ['read', 'write'], on: ['key', 'channel'] },
    ],
  },
  worker: {
    description:
      "run, enqueue and change jobs; save and pause queues, whose retention deletes finished jobs; view, replace and pause schedules, whatever their target; read topics, with groups; create and write Celery's topics, and use its Redis keys and channels; sees the payloads and results of jobs, also in schedules, dead-letter topics, and the topics and Redis keys of Celery",
    acceptsPrefix: true,
    grants: [
      { allow: ['read', 'write', 'alter'], on: ['queue'] },
      { allow: ['alter'], on: ['schedule'] },
      { allow: ['read'], on: ['topic', 'group'] },
      { allow: ['write', 'create'], on: ['topic'], startsWith: '{prefix}celery.' },
      { allow: ['read', 'write'], on: ['key', 'channel'], startsWith: '{prefix}celery-' },
    ],
  },
  relay: {
    description:
      'relay and delete outboxes, and use their IDs for Kafka transactions; enqueue, cancel, retry and promote jobs; change counters; view the settings and counts of its targets; write and cancel records; create the topic webhook-events; cannot read jobs or records',
    acceptsPrefix: true,
    grants: [
      { allow: ['write'], on: ['queue', 'counter', 'topic'] },
      // The creator chooses a topic's retention, so the relay must not create `webhook-events.dlq`.
      { allow: ['create'], on: ['topic'], startsWith: '{prefix}webhook-events', isExact: true },
      { allow: ['write'], on: ['transactional-id'], startsWith: 'outbox-{prefix}' },
    ],
  },
  backup: {
    description:
      'read all data, including jobs, schedules, password hashes and the audit log; hold back retention; report backups, which cluster health and the alerts trust; fence the cluster; end open transactions, and send other Kafka requests that are meant for brokers; protect it like an administrator',
    acceptsPrefix: false,
    grants: [
      { allow: ['cluster-action'], on: ['cluster'] },
      { allow: ['read', 'describe-configs'], on: ['topic'] },
    ],
  },
  metrics: {
    description:
      'read metrics, which name topics, queues and jobs, and the state of the cluster; list brokers, clients, groups, links, users, ACLs, roles and API keys, without secrets; cannot read records or jobs',
    acceptsPrefix: false,
    grants: [{ allow: ['describe'], on: ['cluster'] }],
  },
  console: {
    description:
      'view every resource and its settings, and read records, counters, rate limit keys, webhook attempts and Redis keys; without a prefix, also view what metrics can, and broker configs and quotas; cannot change resources, or read the audit log or the jobs in a queue, but sees job payloads and errors in schedules, dead-letter topics and webhook attempts; cannot read the topics celery.* or the Redis keys celery-*, but sees task arguments and results there if Celery has another prefix than the preset',
    acceptsPrefix: true,
    grants: [
      { allow: ['describe', 'describe-configs'], on: ['cluster', 'topic', 'group'] },
      { allow: ['read'], on: ['topic', 'limit', 'counter', 'webhook', 'tenant', 'key'] },
      // `read` on a queue would take its jobs, and `read` on a group would move its offsets.
      { allow: ['describe'], on: ['queue', 'schedule', 'lock', 'transactional-id'] },
      // Celery's events, commands, replies and results have the arguments of tasks.
      { deny: ['read'], on: ['topic'], startsWith: '{prefix}celery.' },
      { deny: ['read'], on: ['key'], startsWith: '{prefix}celery-' },
    ],
  },
} as const satisfies Record<string, Preset>

export type PresetName = keyof typeof PRESETS
export const PRESET_NAMES = Object.keys(PRESETS) as readonly PresetName[]

/**
 * Returns the ACLs that give a user a preset.
 * @param prefix Limits every ACL to a team's names. The empty prefix allows all names.
 */
export function presetAcls(preset: PresetName, user: string, prefix = ''): readonly AclBinding[] {
  const { acceptsPrefix, grants }: Preset = PRESETS[preset]
  precondition(acceptsPrefix || prefix === '', 'the preset accepts no prefix')
  precondition(user !== ACL_WILDCARD, 'the ACLs of the user * would apply to all users')
  const grantee = { principal: principalOfUser(user), host: ACL_WILDCARD }
  return grants.flatMap(({ allow = [], deny = [], on, startsWith = '{prefix}', isExact = false }) =>
    on
      // A permission on the cluster shows the names of other teams.
      .filter((type) => type !== 'cluster' || prefix === '')
      .map((type) =>
        patternOf(
          type,
          startsWith.replace('{prefix}', () => prefix),
          isExact,
        ),
      )
      .flatMap((pattern) => [
        ...allow.map((operation) => ({ ...pattern, ...grantee, operation, permission: 'allow' }) as const),
        ...deny.map((operation) => ({ ...pattern, ...grantee, operation, permission: 'deny' }) as const),
      ]),
  )
}

function patternOf(type: ResourceType, start: string, isExact: boolean): ResourcePattern {
  if (start !== '') return { type, pattern: isExact ? 'literal' : 'prefixed', name: start }
  return { type, pattern: 'literal', name: type === 'cluster' ? CLUSTER_RESOURCE_NAME : ACL_WILDCARD }
}
