import { Turn } from '../../../base/turn.ts'
import { ERROR_CODES } from '../../../protocol/error-codes.ts'
import type {
  AlterClientQuotasRequestEntry,
  DescribeClientQuotasRequestComponent,
  DescribeClientQuotasResponseEntry,
} from '../../../protocol/generated/index.ts'
import type { ConfigAlteration } from '../../metadata/metadata-command.ts'
import type { Handler, HandlersFor } from '../../net/handler.ts'
import { isAddress, type ResolveHost } from '../../net/host-limits.ts'
import { entityOfText, isQuotaKind, type QuotaEntity, textOfEntity } from '../../net/quotas/quota-entity.ts'
import { mapInTurns } from '../in-turns.ts'
import { quoted } from '../quoted.ts'
import {
  duplicateFault,
  entityOf,
  filterFault,
  invalid,
  MATCH,
  opsFault,
  type QuotaFault,
} from './client-quota-faults.ts'
import type { AdminPorts } from './ports.ts'
import { refusalCode } from './refusal-codes.ts'
import { repeated } from './topic-results.ts'

/** The APIs of client quotas (KIP-546). */
export type ClientQuotaApi = 'DescribeClientQuotas' | 'AlterClientQuotas'

/** The most quotas that one request changes. */
const CHANGES_MAX = 10_000
/** The most hosts that one request names by another name than their address. */
const HOST_NAMES_MAX = 100
/** Entities that one command of the metadata takes. */
const ENTITIES_PER_COMMAND = 500

/** A change that was looked at: what the metadata are to be told, or why not. */
interface LookedAt {
  readonly text: string
  readonly fault: QuotaFault | null
  readonly entity: QuotaEntity
}

/** The handlers of client quotas, which are kept in the metadata: they hold on every broker. */
export function clientQuotaHandlers(ports: AdminPorts): HandlersFor<ClientQuotaApi> {
  return { DescribeClientQuotas: describeHandler(ports), AlterClientQuotas: alterHandler(ports) }
}

function describeHandler({ metadata, environment }: AdminPorts): Handler<'DescribeClientQuotas'> {
  return async ({ components, strict }) => {
    const fault = filterFault(components)
    if (fault !== null) return { throttleTimeMs: 0, ...fault, entries: null }
    const turn = new Turn(environment)
    const entries: DescribeClientQuotasResponseEntry[] = []
    for (const [text, quotas] of [...metadata.image.clientQuotas]) {
      if (turn.isOver) await turn.next()
      const entity = entityOfText(text)
      if (!isMeant(entity, components, strict)) continue
      entries.push({
        entity: Array.from(entity, ([entityType, entityName]) => ({ entityType, entityName })),
        values: Array.from(quotas, ([key, value]) => ({ key, value: Number(value) })),
      })
    }
    return { throttleTimeMs: 0, errorCode: ERROR_CODES.NONE, errorMessage: '', entries }
  }
}

/** Whether a filter means this entity: it has all kinds that are asked for, and where that is `strict` no others. */
function isMeant(
  entity: QuotaEntity,
  components: readonly DescribeClientQuotasRequestComponent[],
  strict: boolean,
): boolean {
  if (strict && entity.size !== components.length) return false
  return components.every(({ entityType, matchType, match }) => {
    const name = isQuotaKind(entityType) ? entity.get(entityType) : undefined
    if (name === undefined) return false
    return matchType === MATCH.any || name === (matchType === MATCH.exact ? match : null)
  })
}

/** Changes the quotas of each entity, all that are named of one or none. One that is named twice is not touched. */
function alterHandler(ports: AdminPorts): Handler<'AlterClientQuotas'> {
  return async ({ entries, validateOnly }) => {
    const faults = await faultsOf(ports, entries, validateOnly)
    return {
      throttleTimeMs: 0,
      entries: entries.map(({ entity }, position) => ({
        ...(faults[position] ?? { errorCode: ERROR_CODES.NONE, errorMessage: null }),
        entity,
      })),
    }
  }
}

type Answered = { readonly errorCode: number; readonly errorMessage: string | null } | null

async function faultsOf(
  { metadata, resolveHost, environment }: AdminPorts,
  entries: readonly AlterClientQuotasRequestEntry[],
  validateOnly: boolean,
): Promise<readonly Answered[]> {
  const changeCount = entries.reduce((sum, { ops }) => sum + ops.length, 0)
  if (Math.max(changeCount, entries.length) > CHANGES_MAX) {
    const errorMessage = `A request can change at most ${CHANGES_MAX} quotas`
    return entries.map(() => ({ errorCode: ERROR_CODES.POLICY_VIOLATION, errorMessage }))
  }
  const turn = new Turn(environment)
  const all = await mapInTurns(turn, entries.entries(), ([position, entry]) => lookedAt(entry, position))
  const twice = repeated(all.map(({ text }) => text))
  const faults: Answered[] = await mapInTurns(turn, all, ({ text, fault, entity }) =>
    fault === null && twice.has(text) ? duplicateFault(entity) : fault,
  )
  let hostNameCount = 0
  for (const [position, { entity }] of all.entries()) {
    const host = entity.get('ip') ?? null
    if (host === null || faults[position] !== null) continue
    if (!isAddress(host)) hostNameCount++
    faults[position] =
      hostNameCount > HOST_NAMES_MAX
        ? invalid(
            `A request to change quotas can contain at most ${HOST_NAMES_MAX} host names; use IP addresses instead`,
          )
        : await hostFault(host, resolveHost)
  }
  const open = faults.flatMap((fault, position) => (fault === null ? [position] : []))
  for (let from = 0; from < open.length; from += ENTITIES_PER_COMMAND) {
    const positions = open.slice(from, from + ENTITIES_PER_COMMAND)
    const alterations = positions.map((position) => alterationOf(all[position]!.text, entries[position]!))
    const outcome = await metadata.submit({ kind: 'alter-configs', alterations, validateOnly })
    for (const [index, position] of positions.entries()) {
      const { errorCode, message } =
        'refused' in outcome
          ? { errorCode: refusalCode(outcome.refused), message: null }
          : outcome.alterations[index]!
      faults[position] = { errorCode, errorMessage: message }
    }
  }
  return faults
}

function lookedAt(entry: AlterClientQuotasRequestEntry, position: number): LookedAt {
  const entity = entityOf(entry)
  // No two of those that name nobody are the same.
  if ('errorCode' in entity) return { text: String(position), fault: entity, entity: new Map() }
  const hasTwice = repeated(entry.ops.map(({ key }) => key)).size > 0
  const fault = hasTwice ? duplicateFault(entity) : opsFault(entity, entry.ops)
  return { text: textOfEntity(entity), fault, entity }
}

/** The fault of an address that is none, and not the name of a host either. */
async function hostFault(host: string, resolveHost: ResolveHost): Promise<QuotaFault | null> {
  try {
    await resolveHost(host)
    return null
  } catch {
    return invalid(`${quoted(host)} is not a valid IP or resolvable host.`)
  }
}

function alterationOf(name: string, { ops }: AlterClientQuotasRequestEntry): ConfigAlteration {
  return {
    resource: 'client-quota',
    name,
    replace: false,
    changes: ops.map(({ key, value, remove }) =>
      remove
        ? { name: key, operation: 'delete', value: null }
        : { name: key, operation: 'set', value: String(value) },
    ),
  }
}
