import { type Command, InvalidArgumentError } from 'commander'
import { ANONYMOUS } from '../../src/base/access.ts'
import {
  isQuotaKind,
  type QuotaEntity,
  type QuotaKind,
  textOfEntity,
} from '../../src/broker/net/quotas/quota-entity.ts'
import { appliedQuota, quotaLevels } from '../../src/broker/net/quotas/quota-levels.ts'
import { alterQuotas, describeQuotas } from '../../src/client/quota-admin.ts'
import { CliError, EXIT_OK, EXIT_USAGE } from '../exit-code.ts'
import { parsePairs } from '../parse.ts'
import type { Session } from '../session.ts'
import { renderTable } from '../table.ts'
import type { Wiring } from '../wiring.ts'

type Names = ReadonlyMap<QuotaKind, string | null>
/** Names as they were given, with what repeats. */
type Given = readonly (readonly [kind: QuotaKind, name: string | null])[]

/** The quotas that may hold over the whole cluster, by the name that they have then. */
const OF_CLUSTER: ReadonlyMap<string, string> = new Map([
  ['producer_byte_rate', 'cluster_producer_byte_rate'],
  ['consumer_byte_rate', 'cluster_consumer_byte_rate'],
])

const QUOTAS = {
  clients: [
    ...['producer_byte_rate', 'consumer_byte_rate', 'request_percentage', 'controller_mutation_rate'],
    ...OF_CLUSTER.values(),
  ],
  addresses: ['connection_creation_rate'],
} as const satisfies Readonly<Record<string, readonly string[]>>

/** The value that takes a quota back. */
const NONE = 'none'
const KINDS_HELP = 'user, client-id or ip'

interface SetOptions {
  readonly dryRun?: boolean
  readonly cluster?: boolean
}

/** `quota set`: gives quotas to clients, or takes them back, all or none. */
async function quotaSet(
  { io, json, cluster }: Session,
  pairs: readonly string[],
  { name: names, dryRun = false, cluster: isOfCluster = false }: SetOptions & { readonly name: Names },
): Promise<number> {
  if (names.size === 0)
    throw new CliError(
      'specify which clients the quota applies to with --name or --default, such as --name client-id=loader',
      EXIT_USAGE,
    )
  const quotas = isOfCluster ? ofCluster(quotasOf(pairs)) : quotasOf(pairs)
  checkQuotas(names, quotas)
  await alterQuotas(cluster, names, quotas, { validateOnly: dryRun })
  if (json) {
    const change = {
      clients: Object.fromEntries(names),
      quotas: Object.fromEntries(quotas),
      executed: !dryRun,
    }
    await io.out(`${JSON.stringify(change)}\n`)
  } else {
    const changes = Array.from(quotas, ([quota, value]) => `${quota}=${value ?? NONE}`).join(', ')
    io.note(`${dryRun ? 'would change' : 'changed'} the quotas of ${clientsText(names)}: ${changes}`)
  }
  return EXIT_OK
}

/** `quota list`: all quotas that were given. */
async function quotaList({ io, json, cluster }: Session): Promise<number> {
  const all = await describeQuotas(cluster)
  if (json) {
    for (const { names, quotas } of all)
      await io.out(
        `${JSON.stringify({ clients: Object.fromEntries(names), quotas: Object.fromEntries(quotas) })}\n`,
      )
    return EXIT_OK
  }
  if (all.length === 0) {
    io.note('no quotas')
    return EXIT_OK
  }
  const rows = all.flatMap(({ names, quotas }) =>
    Array.from(quotas, ([quota, value]) => [clientsText(names), quota, value]),
  )
  const heading = [{ title: 'ENTITY', name: true }, { title: 'QUOTA' }, { title: 'VALUE', numeric: true }]
  await io.out(renderTable(heading, rows, { columns: io.columns, colour: io.colourOut }))
  return EXIT_OK
}

/** `quota describe`: the quotas that one client is held to, and whom they were given to. */
async function quotaDescribe({ io, json, cluster }: Session, names: Names): Promise<number> {
  const all = await describeQuotas(cluster)
  const applied = appliedTo(names, all)
  if (json) {
    for (const { quota, value, entity } of applied)
      await io.out(`${JSON.stringify({ quota, value, from: Object.fromEntries(entity) })}\n`)
    return EXIT_OK
  }
  if (applied.length === 0) {
    io.note('no quota applies to this client')
    return EXIT_OK
  }
  const rows = applied.map(({ quota, value, entity }) => [quota, value, clientsText(entity)])
  const heading = [{ title: 'QUOTA', name: true }, { title: 'VALUE', numeric: true }, { title: 'SOURCE' }]
  await io.out(renderTable(heading, rows, { columns: io.columns, colour: io.colourOut }))
  return EXIT_OK
}

interface Applied {
  readonly quota: string
  readonly value: number
  readonly entity: QuotaEntity
}

/** The quotas that hold for a client of these names; without a user it is one that has not said who it is. */
function appliedTo(names: Names, all: Awaited<ReturnType<typeof describeQuotas>>): readonly Applied[] {
  const texts = (quotas: ReadonlyMap<string, number>) =>
    new Map(Array.from(quotas, ([quota, value]) => [quota, String(value)]))
  const table = new Map(
    all.map(({ names: given, quotas }) => [textOfEntity(given as QuotaEntity), texts(quotas)]),
  )
  const quotas = new Set(all.flatMap((given) => [...given.quotas.keys()]))
  const ip = names.get('ip')
  const ofAddress = [...new Set([ip ?? null, null])].flatMap((name) => {
    const entity: QuotaEntity = new Map([['ip', name]])
    const found = ip === undefined ? undefined : table.get(textOfEntity(entity))
    return found === undefined ? [] : [{ entity, quotas: found, user: '', clientId: '' }]
  })
  const client = { user: names.get('user') ?? ANONYMOUS.name, clientId: names.get('client-id') ?? '' }
  const levels = [...ofAddress, ...quotaLevels(table, client)]
  return [...quotas].flatMap((quota) => {
    const applied = appliedQuota(levels, quota)
    return applied === null ? [] : [{ quota, value: applied.value, entity: applied.entity }]
  })
}

function quotasOf(pairs: readonly string[]): ReadonlyMap<string, number | null> {
  try {
    return new Map(
      parsePairs(pairs).map(([quota, text]) => {
        const value = text === NONE ? null : Number(text)
        if (text.trim() === '' || Number.isNaN(value))
          throw new CliError(
            `invalid value '${text}' for ${quota}: expected a number without a unit, or ${NONE}`,
            EXIT_USAGE,
          )
        return [quota, value]
      }),
    )
  } catch (error) {
    if (!(error instanceof InvalidArgumentError)) throw error
    throw new CliError(`expected QUOTA=NUMBER to set a quota, or QUOTA=${NONE} to remove it`, EXIT_USAGE)
  }
}

/** The quotas by the names that they have for the whole cluster. */
function ofCluster(quotas: ReadonlyMap<string, number | null>): ReadonlyMap<string, number | null> {
  const known = [...OF_CLUSTER.keys()].join(' and ')
  return new Map(
    Array.from(quotas, ([quota, value]) => {
      const name = OF_CLUSTER.get(quota)
      if (name === undefined)
        throw new CliError(
          `${quota} cannot be set cluster-wide; --cluster supports only ${known}`,
          EXIT_USAGE,
        )
      return [name, value]
    }),
  )
}

/** The option that names whose a quota is. */
const NAMED_BY = { addresses: '--name ip=ADDRESS', clients: '--name client-id=ID or user=NAME' } as const

/** Throws where there is no such quota, of which the broker does not say which there are. Taking one back is never wrong. */
function checkQuotas(names: Names, quotas: ReadonlyMap<string, number | null>): void {
  const [whose, others] = names.has('ip')
    ? (['addresses', 'clients'] as const)
    : (['clients', 'addresses'] as const)
  const known: readonly string[] = QUOTAS[whose]
  for (const [quota, value] of quotas) {
    if (value === null || known.includes(quota)) continue
    const isOfOthers = (QUOTAS[others] as readonly string[]).includes(quota)
    const advice = isOfOthers
      ? `this quota applies to ${others} (use ${NAMED_BY[others]})`
      : `expected one of ${known.join(', ')}`
    throw new CliError(`${quota} is not a valid quota for ${whose}: ${advice}`, EXIT_USAGE)
  }
}

function clientsText(names: ReadonlyMap<string, string | null>): string {
  return Array.from(names, ([kind, name]) => `${kind} ${name ?? '(default)'}`).join(', ')
}

function collectName(text: string, before: Given = []): Given {
  const [[kind, name]] = parsePairs([text]) as [[string, string]]
  return [...before, [checkedKind(kind), name]]
}

function collectDefault(text: string, before: Given = []): Given {
  return [...before, [checkedKind(text), null]]
}

/** Throws where a kind is named twice: the quotas of one would be those of another. */
function namesOf(given: Given): Names {
  const names = new Map<QuotaKind, string | null>()
  for (const [kind, name] of given) {
    if (names.has(kind))
      throw new CliError(
        `${kind} was specified twice; give only one --name or --default per entity type`,
        EXIT_USAGE,
      )
    names.set(kind, name)
  }
  return names
}

function checkedKind(kind: string): QuotaKind {
  if (isQuotaKind(kind)) return kind
  throw new InvalidArgumentError(`expected the entity type ${KINDS_HELP}.`)
}

/** The `quota` group of commands. */
export function quotaCommands(program: Command, wiring: Wiring): void {
  const quota = program.command('quota').description('manage client quotas')
  const set = quota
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
    .action((pairs: string[], options: SetOptions & { name?: Given; default?: Given }) =>
      wiring.client(set, (session) => {
        const name = namesOf([...(options.name ?? []), ...(options.default ?? [])])
        return quotaSet(session, pairs, { ...options, name })
      }),
    )
  wiring.details(
    set,
    'Quotas for users and client IDs: producer_byte_rate, consumer_byte_rate, request_percentage, controller_mutation_rate. Quota for IP addresses: connection_creation_rate.',
    'The change is atomic: if one quota is invalid, none is applied.',
  )
  wiring.example(
    set,
    'millrace quota set producer_byte_rate=1000000 --name client-id=loader',
    'millrace quota set consumer_byte_rate=5000000 request_percentage=50 --default client-id',
    'millrace quota set producer_byte_rate=1000000 --cluster --name client-id=loader',
  )
  const list = quota
    .command('list')
    .alias('ls')
    .description('list all quotas')
    .action(() => wiring.client(list, quotaList))
  wiring.example(list, 'millrace quota list')
  const describe = quota
    .command('describe')
    .description('show the effective quotas of a client and where each is configured')
    .option('--name <type=name>', `identity of the client; type is ${KINDS_HELP}; repeatable`, collectName)
    .action(({ name = [] }: { name?: Given }) =>
      wiring.client(describe, (session) => quotaDescribe(session, namesOf(name))),
    )
  wiring.example(describe, 'millrace quota describe --name client-id=loader')
}
