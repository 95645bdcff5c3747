import { precondition } from '../../base/assert.ts'
import { isLoopback } from '../../broker/options/host-and-port.ts'
import type { HttpContext } from '../common/command-context.ts'
import { loadCommandConfig } from '../common/connection/command-config.ts'
import { trustedCertificates } from '../security/user-config-files.ts'

/**
 * Matches the values that need no quotes. A shell, systemd, Docker and Node.js each treat quotes differently in an
 * environment file.
 */
export const UNQUOTED_VALUE = /^[\w.,:@%+/=[\]-]+$/

/** Returns the environment variables with which an SDK finds and trusts the brokers. */
export async function brokerVariables({ io, http }: HttpContext): Promise<Record<string, string>> {
  const { brokers } = (await http.GET('/v1/routing')).data
  // The routing map lacks a broker that is down, and the address of a load balancer.
  const urls = [...new Set([...brokers.map(({ url }) => url), ...[http.sdkOptions.url ?? []].flat()])]
  const remoteUrls = urls.filter((url) => !isLoopback(new URL(url).hostname.replace(/[[\]]/g, '')))
  const authority = trustedCertificates(loadCommandConfig(io))
  return {
    MILLRACE_URL: (remoteUrls.length > 0 ? remoteUrls : urls).join(),
    ...(authority !== null && { MILLRACE_CA_BASE64: Buffer.from(authority).toString('base64') }),
  }
}

/** Formats variables as the lines of an environment file. */
export function formatVariables(variables: Readonly<Record<string, string>>): string {
  const lines = Object.entries(variables).map(([name, value]) => {
    precondition(UNQUOTED_VALUE.test(value), `${name} would need quotes`)
    return `${name}=${value}`
  })
  return lines.join('\n')
}
