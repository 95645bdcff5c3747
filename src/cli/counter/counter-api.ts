import { validateCounterName } from '../../extensions/counters/counter-name.ts'
import { CliError, EXIT_USAGE } from '../common/cli-error.ts'

/**
 * Returns the HTTP path `/v1/counters[/namespace[/name[/action]]]`.
 * @throws CliError if the namespace or counter name is invalid
 */
export function counterPath(namespace?: string, name?: string, action?: string): string {
  const errorMessage = namespace === undefined ? null : validateCounterName(namespace, name)
  if (errorMessage !== null) throw new CliError(errorMessage, EXIT_USAGE)
  const parts = [namespace, name, action].filter((part) => part !== undefined)
  return ['/v1/counters', ...parts.map(encodeURIComponent)].join('/')
}
