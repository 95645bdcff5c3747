import { systemEnvironment } from '../../src/base/environment.ts'
import { parseBootstrap } from '../../src/client/address.ts'
import { Cluster } from '../../src/client/cluster.ts'
import { RETRY_POLICY } from '../../src/client/retry.ts'
import { clientSecurity } from './client-security.ts'

const DEFAULT_PORT = 9092

/** The client of src/, for the brokers of a list with commas. */
export async function openCluster(
  bootstrap: string,
  retry = RETRY_POLICY,
  timeouts: { readonly connectTimeoutMs?: number; readonly requestTimeoutMs?: number } = {},
): Promise<Cluster> {
  const addresses = parseBootstrap(bootstrap, DEFAULT_PORT)!
  return await Cluster.open({
    bootstrap: addresses,
    environment: systemEnvironment,
    retry,
    ...timeouts,
    ...clientSecurity(),
  })
}
