import { type Uuid, ZERO_UUID } from '../../../src/base/uuid.ts'
import { ERROR_CODES } from '../../../src/protocol/error-codes.ts'

/**
 * Errors that only ACLs cause. Any other error counts as "allowed", and is left to the handler's own tests.
 */
const DENIAL_ERRORS: ReadonlySet<unknown> = new Set([
  ERROR_CODES.TOPIC_AUTHORIZATION_FAILED,
  ERROR_CODES.GROUP_AUTHORIZATION_FAILED,
  ERROR_CODES.CLUSTER_AUTHORIZATION_FAILED,
  ERROR_CODES.TRANSACTIONAL_ID_AUTHORIZATION_FAILED,
  ERROR_CODES.OPERATION_NOT_ATTEMPTED,
])
const NAME_FIELDS = new Set([
  'name',
  'topic',
  'topicName',
  'groupId',
  'transactionalId',
  'key',
  'user',
  'entityName',
  'resourceName',
])
/** Response fields that describe the broker itself. */
const IGNORED_FIELDS = new Set([
  'configs',
  'nodes',
  'brokers',
  'configResources',
  'nodeEndpoints',
  'throttleTimeMs',
])
const OPERATIONS_OMITTED = -2147483648

/**
 * Summarizes the parts of a response that depend on ACLs: resource names, denials with their numeric fields,
 * and authorized operations. Resources with the same result are grouped. `nameOf` maps a topic id to its
 * name.
 */
export function summarizeResponse(response: object, nameOf: (id: Uuid) => string): string {
  return Object.keys(response).length === 0 ? '' : partOf(response, nameOf).summary
}

/** One struct of a response: the resource name and a summary of its result. */
interface Part {
  readonly name: string
  readonly summary: string
}

// biome-ignore lint/complexity/noExcessiveCognitiveComplexity: listed in complexity-exemptions.ts
function partOf(value: object, nameOf: (id: Uuid) => string): Part {
  const fields = Object.entries(value).filter(([name]) => !IGNORED_FIELDS.has(name))
  const isDenied = fields.some(([name, field]) => isErrorCode(name) && DENIAL_ERRORS.has(field))
  const names: string[] = []
  const details: string[] = []
  for (const [name, field] of fields) {
    if (name === 'topicId') names.push(field === ZERO_UUID ? '' : `#${nameOf(field)}`)
    else if (NAME_FIELDS.has(name)) names.push(field ?? '')
    else if (isErrorCode(name)) details.push(DENIAL_ERRORS.has(field) ? `${name}=${field}` : '')
    else if (/operations$/i.test(name)) details.push(field === OPERATIONS_OMITTED ? '' : `${name}=${field}`)
    else if (typeof field === 'number') details.push(isDenied ? `${name}=${field}` : '')
    else if (Array.isArray(field)) details.push(summarizeList(field, nameOf))
    else if (typeof field === 'object' && field !== null) details.push(formatPart(partOf(field, nameOf)))
  }
  const name = names.filter((text) => text !== '').join('')
  return { name, summary: details.filter((text) => text !== '').join(' ') }
}

function summarizeList(list: readonly unknown[], nameOf: (id: Uuid) => string): string {
  const namesBySummary = new Map<string, string[]>()
  for (const item of list) {
    if (typeof item !== 'object' || item === null) continue
    const { name, summary } = partOf(item, nameOf)
    if (name.startsWith('__') || (name === '' && summary === '')) continue
    namesBySummary.set(summary, [...(namesBySummary.get(summary) ?? []), name])
  }
  const texts = Array.from(namesBySummary, ([summary, names]) =>
    formatPart({ name: names.sort().join(' '), summary }),
  )
  return texts.length === 0 ? '' : `[${texts.sort().join('; ')}]`
}

function formatPart({ name, summary }: Part): string {
  return summary === '' ? name : name === '' ? summary : `${name}: ${summary}`
}

function isErrorCode(name: string): boolean {
  return /errorCode$/i.test(name)
}
