import { SOURCE_OPTIONS } from '../../extensions/service-topics-and-configs.ts'
import type { SourceOption } from '../../model/service-topic-option.ts'
import type { ServiceRecordRules } from '../../protocol/records-validation.ts'

const rulesById: ServiceRecordRules[] = []

/**
 * Returns the checks that built-in services apply to records produced to a topic, given exactly the service
 * configs enabled on it.
 */
export function recordRulesFor(enabled: readonly SourceOption[]): ServiceRecordRules {
  return recordRulesById(enabled.reduce((id, option) => id | (1 << SOURCE_OPTIONS.indexOf(option)), 0))
}

/**
 * Returns the checks that built-in services apply to produced records. `id` is a bit mask: bit N is set if
 * the topic config `SOURCE_OPTIONS[N]` is enabled.
 */
export function recordRulesById(id: number): ServiceRecordRules {
  rulesById[id] ??= {
    id,
    checks: SOURCE_OPTIONS.flatMap(({ records }, bit) => (id & (1 << bit) ? (records?.check ?? []) : [])),
    ignoredHeaders: SOURCE_OPTIONS.flatMap(({ records }, bit) =>
      id & (1 << bit) ? [] : (records?.headers ?? []),
    ),
  }
  return rulesById[id]
}

/** Returns the log message for a service's header that was found in a topic without the service's config. */
export function ignoredHeaderWarning(header: string): string {
  const { name, records } = SOURCE_OPTIONS.find((option) => option.records?.headers?.includes(header))!
  return `ignored a ${records!.headers!.join(' or ')} header because the topic has no ${name}`
}
