import type { ResourceCondition } from '../../../model/broker/health-report.ts'
import type { FilterCondition, RecordFilterSettings } from './record-filter.ts'

/** The warning of `millrace cluster health` about a webhook for which `hasRoundedFilter` holds. */
export const ROUNDED_FILTER_CONDITION: ResourceCondition = {
  kind: 'webhook-filter-rounded',
  type: 'webhook',
  label: 'webhooks whose filter has a rounded number, and can select the records of another ID',
  nextStep:
    'Save the filter with the exact digits of each number above 2^53. If they are right, append .0, or quote them for a header.',
}

/** Returns whether the filter has a number whose last digits may be lost, and no source text to restore them. */
export function hasRoundedFilter({ filter, filter_source: source }: RecordFilterSettings): boolean {
  return source === undefined && filter?.some(hasLargeNumber) === true
}

function hasLargeNumber(condition: FilterCondition): boolean {
  return Object.values(condition)
    .flat()
    .some((operand) => typeof operand === 'number' && Math.abs(operand) > Number.MAX_SAFE_INTEGER)
}
