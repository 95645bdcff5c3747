import type { HttpSender } from '../../base/http-sender.ts'
import { IpNetwork } from '../../base/ip-network.ts'
import { DirectHttpSender } from '../../egress/direct-http-sender.ts'
import { createSystemDnsLookup, localAddresses } from '../../egress/system-dns-lookup.ts'
import type { BrokerSettings } from './broker-settings.ts'

/** Broker settings in which the client for outbound HTTP requests is always present. */
export interface SettingsWithSender extends BrokerSettings {
  readonly sender: HttpSender
}

/**
 * Creates the default client for outbound HTTP requests, such as webhook deliveries, with SSRF protection.
 * @param ports returns the ports of the broker's own listeners, or null while they are being opened
 */
export function createEgressSender(
  { options, environment, descriptors }: BrokerSettings,
  ports: () => readonly number[] | null,
  started: Promise<void>,
): HttpSender {
  return new DirectHttpSender({
    environment,
    descriptors,
    allowed: options.get('egress.allowed.networks').map((text) => IpNetwork.parse(text)!),
    listeners: { ports, addresses: localAddresses },
    started,
    lookup: createSystemDnsLookup(),
  })
}
