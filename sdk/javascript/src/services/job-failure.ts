import { inspect, types } from 'node:util'
import { NonRetryableError } from '../errors.ts'
import type { JobReport } from '../generated/paths.ts'

/** The fields of a `fail` report. */
type JobFailure = Pick<JobReport, 'error' | 'error_type' | 'error_cause' | 'error_stack' | 'retryable'>

// The broker's limits, in characters.
const ERROR_LENGTH_MAX = 10_000
const TYPE_LENGTH_MAX = 200
const CAUSE_LENGTH_MAX = 4_000
const STACK_LENGTH_MAX = 8_000
/** Keeps one long message from displacing the stack frames or the other causes. */
const LINE_LENGTH_MAX = 1_000
const CAUSES_MAX = 20

/** Describes what a handler threw, within the broker's limits. Never throws. */
export function describeFailure(thrown: unknown): JobFailure {
  const failure: JobFailure = { error: toText(thrown).slice(0, ERROR_LENGTH_MAX) }
  try {
    if (!isError(thrown)) return failure
    failure.retryable = !(thrown instanceof NonRetryableError)
    const { name: className } = thrown.constructor
    // A minifier leaves a class only a few letters of a name.
    const isGeneric = /^(.{0,2}|Error|DOMException)$/.test(className)
    failure.error_type = String(isGeneric ? thrown.name : className).slice(0, TYPE_LENGTH_MAX)
    if (typeof thrown.stack === 'string') failure.error_stack = truncateStack(thrown.stack, thrown.message)
    const causes = causesOf(thrown).map((cause) =>
      toText(cause).slice(0, LINE_LENGTH_MAX).replace(/\s+/g, ' '),
    )
    if (causes.length > 0) failure.error_cause = causes.join('\n').slice(0, CAUSE_LENGTH_MAX)
  } catch {
    // A getter of the error threw, so the report has only the fields before it.
  }
  return failure
}

/** Converts any value to text. Never throws. */
export function toText(value: unknown): string {
  try {
    return typeof value === 'string' || isError(value) ? String(value) : inspect(value)
  } catch {
    return 'a value that cannot be converted to text'
  }
}

function isError(value: unknown): value is Error {
  return value instanceof Error || types.isNativeError(value)
}

function truncateStack(stack: string, message: string): string {
  if (stack.length <= STACK_LENGTH_MAX) return stack
  const framesStart = Math.max(0, stack.indexOf('\n    at ', String(message).length))
  const heading = stack.slice(0, Math.min(framesStart, LINE_LENGTH_MAX))
  return (heading + stack.slice(framesStart)).slice(0, STACK_LENGTH_MAX)
}

/** Returns the causes and aggregated errors of an error, nearest first. */
function causesOf(error: Error): unknown[] {
  const found = new Set<unknown>([error])
  for (const parent of found) {
    if (!isError(parent)) continue
    for (const cause of [parent.cause, ...(parent instanceof AggregateError ? parent.errors : [])])
      if (cause !== undefined && cause !== null && found.size <= CAUSES_MAX) found.add(cause)
  }
  return [...found].slice(1)
}
