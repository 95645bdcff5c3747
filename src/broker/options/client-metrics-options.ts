import { tryOrNull } from '../../base/errors.ts'
import { int, list, splitList } from '../../base/options.ts'
import { ignored, NO_CLIENT_METRICS } from './ignored-option-reasons.ts'

/** The configs of a client metrics subscription (KIP-714). */
export const clientMetricsOptions = ignored(NO_CLIENT_METRICS, {
  'interval.ms': int('300000', 'The interval at which clients push metrics, in milliseconds.', {
    min: 100,
    max: 3_600_000,
    dynamic: true,
  }),
  metrics: list('', 'Name prefixes of the metrics that clients push, or * for all metrics.', {
    dynamic: true,
  }),
  match: list(
    '',
    'Patterns on client_id, client_software_name and similar fields that select which clients push metrics. Empty selects all clients.',
    { check: validateClientPatterns, dynamic: true },
  ),
})

const MATCH_FIELDS: ReadonlySet<string> = new Set([
  'client_instance_id',
  'client_id',
  'client_software_name',
  'client_software_version',
  'client_source_address',
  'client_source_port',
])

function validateClientPatterns(text: string): string | null {
  const invalid = splitList(text).find((element) => !isClientPattern(element))
  return invalid === undefined ? null : `Value must be a list of name=pattern pairs; ${invalid} is not valid`
}

function isClientPattern(element: string): boolean {
  const equals = element.indexOf('=')
  const pattern = element.slice(equals + 1)
  if (!MATCH_FIELDS.has(element.slice(0, Math.max(equals, 0))) || pattern === '') return false
  return tryOrNull(() => new RegExp(pattern)) !== null
}
