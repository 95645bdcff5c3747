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

/** Returns the Produce error for a service's header in a topic without the service's config. */
export function ignoredHeaderError(header: string): string {
  const { name } = SOURCE_OPTIONS.find((option) => option.records?.headers?.includes(header))!
  return `the record header ${header} would be ignored, because the topic has no ${name} config: write to a topic that has one, or set allow.ignored.headers=true on this topic`
}
