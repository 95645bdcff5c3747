import type { HttpSender } from '../../base/http-sender.ts'
import { IpNetwork } from '../../base/ip-network.ts'
import { DirectSender } from '../../egress/direct-sender.ts'
import { ownAddresses, systemLookUp } from '../../egress/system-names.ts'
import type { BrokerSettings } from './broker-settings.ts'

/** The settings of a broker with a way to the outside. */
export interface SendingSettings extends BrokerSettings {
  readonly sender: HttpSender
}

/** A broker's own way to the outside. `ports`: those of its listeners; null: they are being opened. */
export function ownSender(
  { options, environment, descriptors }: BrokerSettings,
  ports: () => readonly number[] | null,
  started: Promise<void>,
): HttpSender {
  return new DirectSender({
    environment,
    descriptors,
    allowed: options.get('egress.allowed.networks').map((text) => IpNetwork.of(text)!),
    own: { ports, addresses: ownAddresses },
    started,
    lookUp: systemLookUp(),
  })
}
