import { validateCounterName } from '../../extensions/counters/counter-name.ts'
import { usageError } from '../common/cli-error.ts'

/** Returns the HTTP path parameters of a counter. Throws CliError if a name is invalid. */
export function counterPath(namespace: string, name: string): { namespace: string; name: string } {
  checkCounterName(namespace, name)
  return { namespace, name }
}

/** Throws CliError if a counter namespace, or the name of a counter in it, is invalid. */
export function checkCounterName(namespace: string, name?: string): void {
  const errorMessage = validateCounterName(namespace, name)
  if (errorMessage !== null) throw usageError(errorMessage)
}
