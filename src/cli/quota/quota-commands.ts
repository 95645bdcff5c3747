import { InvalidArgumentError } from 'commander'
import {
  encodeQuotaEntity,
  isQuotaEntityType,
  type QuotaEntity,
  type QuotaEntityType,
} from '../../broker/net/quotas/quota-entity.ts'
import { appliedQuota, quotaLevels } from '../../broker/net/quotas/quota-levels.ts'
import { configValue } from '../../kafka-client/admin/config-admin.ts'
import { alterQuotas, describeQuotas } from '../../kafka-client/admin/quota-admin.ts'
import { ANONYMOUS } from '../../model/security/access-control.ts'
import { usageError } from '../common/cli-error.ts'
import type { CliCommand } from '../common/command-runner.ts'
import type { CliSession } from '../common/connection/cli-session.ts'
import { splitPair } from '../common/option-parsers.ts'

type EntityNames = ReadonlyMap<QuotaEntityType, string | null>
/**
 * The quota entity's `--name` and `--default` values as passed, including duplicates. A null name means the
 * default entity.
 */
type EntityArguments = readonly (readonly [kind: QuotaEntityType, name: string | null])[]

/** Maps each per-broker quota that has a cluster-wide variant to the name of that variant. */
const CLUSTER_QUOTA_NAMES: ReadonlyMap<string, string> = new Map([
  ['producer_byte_rate', 'cluster_producer_byte_rate'],
  ['consumer_byte_rate', 'cluster_consumer_byte_rate'],
])

const QUOTAS = {
  clients: [
    'producer_byte_rate',
    'consumer_byte_rate',
    'request_percentage',
    'controller_mutation_rate',
    ...CLUSTER_QUOTA_NAMES.values(),
  ],
  addresses: ['connection_creation_rate'],
} as const satisfies Readonly<Record<string, readonly string[]>>

/** The value that removes a quota. */
const NONE = 'none'
const KINDS_HELP = 'user, client-id or ip'

interface SetOptions {
  readonly name?: EntityArguments
  readonly default?: EntityArguments
  readonly dryRun?: boolean
  readonly cluster?: boolean
}

/** Implements `quota set`: atomically sets or removes the quotas of a user, client ID or IP address. */
async function quotaSet(session: CliSession, pairs: readonly string[], options: SetOptions): Promise<void> {
  const { output, cluster } = session
  const { dryRun = false, cluster: isClusterWide } = options
  const names = toEntityNames([...(options.name ?? []), ...(options.default ?? [])])
  if (names.size === 0)
    throw usageError(
      'specify which clients the quota applies to with --name or --default, such as --name client-id=loader',
    )
  const quotas = isClusterWide ? toClusterQuotas(parseQuotas(pairs)) : parseQuotas(pairs)
  checkQuotas(names, quotas)
  await alterQuotas(cluster, names, quotas, { validateOnly: dryRun })
  const changes = Array.from(quotas, ([quota, value]) => `${quota}=${value ?? NONE}`).join(', ')
  await output.status(
    { entity: entityToJson(names), values: Object.fromEntries(quotas), executed: !dryRun },
    `${dryRun ? 'would change' : 'changed'} the quotas of ${formatEntity(names)}: ${changes}`,
  )
}

function entityToJson(names: ReadonlyMap<string, string | null>) {
  return Object.fromEntries(Array.from(names, ([kind, name]) => [kind.replace('-', '_'), name]))
}

/** Implements `quota list`: lists all configured client quotas. */
async function quotaList({ json, output, cluster }: CliSession): Promise<void> {
  const entries = await describeQuotas(cluster)
  if (json) {
    for (const { names, quotas } of entries)
      await output.json({ entity: entityToJson(names), values: Object.fromEntries(quotas) })
    return
  }
  const rows = entries.flatMap(({ names, quotas }) =>
    [...quotas].map(([quota, value]) => ({ entity: formatEntity(names), quota, value })),
  )
  await output.list(rows, {
    empty: 'no quotas',
    columns: [
      { title: 'ENTITY', name: true, value: (row) => row.entity },
      { title: 'QUOTA', value: (row) => row.quota },
      { title: 'VALUE', numeric: true, value: (row) => row.value },
    ],
  })
}

/**
 * Implements `quota describe`: prints a client's effective quotas and the entity on which each is configured.
 */
async function quotaDescribe({ output, cluster }: CliSession, names: EntityNames): Promise<void> {
  const entries = await describeQuotas(cluster)
  await output.list(effectiveQuotas(names, entries), {
    empty: 'no quota applies to this client',
    toJson: ({ quota, value, entity }) => ({ quota, value, from: entityToJson(entity) }),
    columns: [
      { title: 'QUOTA', name: true, value: (applied) => applied.quota },
      { title: 'VALUE', numeric: true, value: (applied) => applied.value },
      { title: 'SOURCE', value: (applied) => formatEntity(applied.entity) },
    ],
  })
}

/** Resolves the quotas that apply to a client. A client without a user name is treated as anonymous. */
function effectiveQuotas(names: EntityNames, entries: Awaited<ReturnType<typeof describeQuotas>>) {
  const stringifyValues = (quotas: ReadonlyMap<string, number>) =>
    new Map(Array.from(quotas, ([quota, value]) => [quota, String(value)]))
  const table = new Map(
    entries.map(({ names: entry, quotas }) => [
      encodeQuotaEntity(entry as QuotaEntity),
      stringifyValues(quotas),
    ]),
  )
  const quotas = new Set(entries.flatMap((entry) => [...entry.quotas.keys()]))
  const ip = names.get('ip')
  const ipLevels = [...new Set([ip ?? null, null])].flatMap((name) => {
    const entity: QuotaEntity = new Map([['ip', name]])
    const found = ip === undefined ? undefined : table.get(encodeQuotaEntity(entity))
    return found === undefined ? [] : [{ entity, quotas: found, user: '', clientId: '' }]
  })
  const client = { user: names.get('user') ?? ANONYMOUS.name, clientId: names.get('client-id') ?? '' }
  const levels = [...ipLevels, ...quotaLevels(table, client)]
  return [...quotas].flatMap((quota) => {
    const applied = appliedQuota(levels, quota)
    return applied === null ? [] : [{ quota, value: applied.value, entity: applied.entity }]
  })
}

function parseQuotas(pairs: readonly string[]): ReadonlyMap<string, number | null> {
  const usage = `expected QUOTA=NUMBER to set a quota, or QUOTA=${NONE} to remove it`
  return new Map(
    pairs.map((pair) => {
      const [quota, text] = splitPair(pair, usage)
      const value = text === NONE ? null : Number(configValue(quota, text))
      if (text.trim() === '' || Number.isNaN(value))
        throw usageError(`invalid value '${text}' for ${quota}: expected a number, or ${NONE}`)
      return [quota, value]
    }),
  )
}

/**
 * Renames quotas to their cluster-wide variants.
 * @throws CliError if a quota has no such variant
 */
function toClusterQuotas(quotas: ReadonlyMap<string, number | null>): ReadonlyMap<string, number | null> {
  const validNames = [...CLUSTER_QUOTA_NAMES.keys()].join(' and ')
  return new Map(
    Array.from(quotas, ([quota, value]) => {
      const name = CLUSTER_QUOTA_NAMES.get(quota)
      if (name === undefined)
        throw usageError(`${quota} cannot be set cluster-wide; --cluster supports only ${validNames}`)
      return [name, value]
    }),
  )
}

/** The option that selects each category of quota entity, for error messages. */
const ENTITY_OPTION_HINTS = {
  addresses: '--name ip=ADDRESS',
  clients: '--name client-id=ID or user=NAME',
} as const

/**
 * Throws CliError if a quota name is invalid for the entity type. Unlike the broker's error, the message
 * lists the valid names. Removals are not checked.
 */
function checkQuotas(names: EntityNames, quotas: ReadonlyMap<string, number | null>): void {
  const [category, otherCategory] = names.has('ip')
    ? (['addresses', 'clients'] as const)
    : (['clients', 'addresses'] as const)
  const validNames: readonly string[] = QUOTAS[category]
  for (const [quota, value] of quotas) {
    if (value === null || validNames.includes(quota)) continue
    const isOtherCategory = (QUOTAS[otherCategory] as readonly string[]).includes(quota)
    const hint = isOtherCategory
      ? `this quota applies to ${otherCategory} (use ${ENTITY_OPTION_HINTS[otherCategory]})`
      : `expected one of ${validNames.join(', ')}`
    throw usageError(`${quota} is not a valid quota for ${category}: ${hint}`)
  }
}

function formatEntity(names: ReadonlyMap<string, string | null>): string {
  return Array.from(names, ([kind, name]) => `${kind} ${name ?? '(default)'}`).join(', ')
}

function collectName(text: string, previous: EntityArguments = []): EntityArguments {
  const [kind, name] = splitPair(text)
  return [...previous, [parseEntityType(kind), name]]
}

function collectDefault(text: string, previous: EntityArguments = []): EntityArguments {
  return [...previous, [parseEntityType(text), null]]
}

/**
 * Converts entity arguments to a map by entity type.
 * @throws CliError if a type appears twice, because one name would silently replace the other
 */
function toEntityNames(args: EntityArguments): EntityNames {
  const names = new Map<QuotaEntityType, string | null>()
  for (const [kind, name] of args) {
    if (names.has(kind))
      throw usageError(`${kind} was specified twice; give only one --name or --default per entity type`)
    names.set(kind, name)
  }
  return names
}

function parseEntityType(kind: string): QuotaEntityType {
  if (isQuotaEntityType(kind)) return kind
  throw new InvalidArgumentError(`expected the entity type ${KINDS_HELP}.`)
}

/** Registers the `quota` command and its subcommands. */
export function addQuotaCommands(program: CliCommand): void {
  const quota = program.command('quota').description('manage client quotas')
  quota
    .command('set')
    .description('set or remove quotas for a user, client ID or IP address')
    .argument(
      '<quota=value...>',
      `quotas to set, such as producer_byte_rate=1000000; the value ${NONE} removes a quota`,
    )
    .option(
      '--name <type=name>',
      `entity that the quota applies to; type is ${KINDS_HELP}; repeatable`,
      collectName,
    )
    .option(
      '--default <type>',
      `set the default quota for an entity type: ${KINDS_HELP}; repeatable`,
      collectDefault,
    )
    .option('--cluster', 'enforce the byte rate quota across all brokers combined instead of per broker')
    .option('--dry-run', 'validate the change without applying it')
    .kafkaAction(quotaSet)
    .details(
      'Quotas for users and client IDs: producer_byte_rate, consumer_byte_rate, request_percentage, controller_mutation_rate. Quota for IP addresses: connection_creation_rate.',
      'The change is atomic: if one quota is invalid, none is applied.',
    )
    .examples(
      'millrace quota set producer_byte_rate=1000000 --name client-id=loader',
      'millrace quota set consumer_byte_rate=5000000 request_percentage=50 --default client-id',
      'millrace quota set producer_byte_rate=1000000 --cluster --name client-id=loader',
    )
  quota
    .command('list')
    .alias('ls')
    .description('list all quotas')
    .kafkaAction(quotaList)
    .examples('millrace quota list')
  quota
    .command('describe')
    .description('show the effective quotas of a client and where each is configured')
    .option('--name <type=name>', `identity of the client; type is ${KINDS_HELP}; repeatable`, collectName)
    .kafkaAction((session, { name = [] }: { name?: EntityArguments }) =>
      quotaDescribe(session, toEntityNames(name)),
    )
    .examples('millrace quota describe --name client-id=loader')
}
