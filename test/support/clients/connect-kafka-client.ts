import { systemEnvironment } from '../../../src/base/environment.ts'
import { Cluster } from '../../../src/kafka-client/cluster.ts'
import { parseBootstrap } from '../../../src/kafka-client/connection/address.ts'
import { DEFAULT_RETRY_POLICY } from '../../../src/kafka-client/retry.ts'
import { clientSecurity } from './client-security.ts'

const DEFAULT_PORT = 9092

/** Connects Millrace's own Kafka client to a comma-separated list of bootstrap servers. */
export async function openCluster(
  bootstrap: string,
  retry = DEFAULT_RETRY_POLICY,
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
