import { type Uuid, uuidFromRandom, ZERO_UUID } from '../../../src/base/uuid.ts'

/*
 * Resources for the authorization survey. Each name starts with the one operation that the client is granted
 * on that resource, or with `none`.
 */

const TOPIC_OPERATIONS = [
  'read',
  'write',
  'create',
  'delete',
  'alter',
  'describe',
  'describe-configs',
  'alter-configs',
] as const
const GROUP_OPERATIONS = ['read', 'delete', 'describe', 'describe-configs', 'alter-configs'] as const
const TRANSACTIONAL_ID_OPERATIONS = ['write', 'describe'] as const

export const EXISTING_TOPICS = ['none', ...TOPIC_OPERATIONS].map((permission) => `${permission}.there`)
export const MISSING_TOPICS = ['none', ...TOPIC_OPERATIONS].map((permission) => `${permission}.gone`)
export const TOPICS = [...EXISTING_TOPICS, ...MISSING_TOPICS]
export const GROUPS = ['none', ...GROUP_OPERATIONS].map((permission) => `${permission}.group`)
export const TRANSACTIONAL_IDS = ['none', ...TRANSACTIONAL_ID_OPERATIONS].map(
  (permission) => `${permission}.id`,
)

/** Kafka's numbers of resource types, pattern types, and operations. */
const TOPIC = 2
const GROUP = 3
const CLUSTER = 4
const TRANSACTIONAL_ID = 5
const LITERAL = 3
const PREFIXED = 4
const OPERATIONS = {
  read: 3,
  write: 4,
  create: 5,
  delete: 6,
  alter: 7,
  describe: 8,
  'cluster-action': 9,
  'describe-configs': 10,
  'alter-configs': 11,
  'idempotent-write': 12,
} as const

/** An ALLOW ACL, with the field names of CreateAcls. */
export interface AllowAcl {
  readonly resourceType: number
  readonly resourceName: string
  readonly resourcePatternType: number
  readonly operation: number
}

function prefixedAcls(resourceType: number, permissions: readonly (keyof typeof OPERATIONS)[]): AllowAcl[] {
  return permissions.map((permission) => ({
    resourceType,
    resourceName: `${permission}.`,
    resourcePatternType: PREFIXED,
    operation: OPERATIONS[permission],
  }))
}

function clusterAcls(permission: keyof typeof OPERATIONS): readonly AllowAcl[] {
  const operation = OPERATIONS[permission]
  return [{ resourceType: CLUSTER, resourceName: 'kafka-cluster', resourcePatternType: LITERAL, operation }]
}

/** The sets of ACLs that the client is given in turn. */
export const ACL_SETS: ReadonlyMap<string, readonly AllowAcl[]> = new Map([
  ['nothing', []],
  [
    'resources',
    [
      ...prefixedAcls(TOPIC, TOPIC_OPERATIONS),
      ...prefixedAcls(GROUP, GROUP_OPERATIONS),
      ...prefixedAcls(TRANSACTIONAL_ID, TRANSACTIONAL_ID_OPERATIONS),
    ],
  ],
  ...(
    [
      'create',
      'delete',
      'alter',
      'describe',
      'cluster-action',
      'describe-configs',
      'alter-configs',
      'idempotent-write',
    ] as const
  ).map((permission) => [`cluster:${permission}`, clusterAcls(permission)] as const),
])

/** The current topic ids. A missing topic maps to an unused id. */
export class TopicIds {
  readonly #byName = new Map<string, Uuid>()
  readonly #names = new Map<Uuid, string>()

  constructor() {
    for (const [index, name] of TOPICS.entries()) this.set(name, uuidFromRandom(Buffer.alloc(16, index + 1)))
  }

  set(name: string, id: Uuid): void {
    if (id === ZERO_UUID) return
    this.#byName.set(name, id)
    this.#names.set(id, name)
  }

  of(name: string): Uuid {
    return this.#byName.get(name)!
  }

  nameOf(id: Uuid): string {
    return this.#names.get(id) ?? '?'
  }
}
