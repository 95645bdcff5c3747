import type { OptionValues } from '../../base/options.ts'
import { auditOptions } from './audit-options.ts'
import { clusterOptions } from './cluster-options.ts'
import { coordinatorOptions } from './coordinator-options.ts'
import { egressOptions } from './egress-options.ts'
import { gatewayOptions } from './gateway-options.ts'
import { generalOptions } from './general-options.ts'
import { logOptions } from './log-options.ts'
import { networkOptions } from './network-options.ts'
import { peerOptions } from './peer-options.ts'
import { replicationOptions } from './replication-options.ts'
import { securityOptions } from './security-options.ts'
import { serviceOptions } from './service-options.ts'
import { tieredStorageOptions } from './tiered-storage-options.ts'

/** The definitions of all broker options, both Kafka's and Millrace's. */
export const brokerOptions = {
  ...networkOptions,
  ...logOptions,
  ...generalOptions,
  ...coordinatorOptions,
  ...clusterOptions,
  ...replicationOptions,
  ...tieredStorageOptions,
  ...securityOptions,
  ...auditOptions,
  ...gatewayOptions,
  ...egressOptions,
  ...serviceOptions,
  ...peerOptions,
}

export type BrokerOptionName = keyof typeof brokerOptions
export type BrokerOptionValues = OptionValues<typeof brokerOptions>

/** Returns whether `name` is a known broker option. */
export function isBrokerOption(name: string): name is BrokerOptionName {
  return Object.hasOwn(brokerOptions, name)
}
