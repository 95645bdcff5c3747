import { IpNetwork } from '../../base/ip-network.ts'
import { list, splitList } from '../../base/options.ts'

function validateNetworks(text: string): string | null {
  const invalid = splitList(text).find((element) => IpNetwork.parse(element) === null)
  return invalid === undefined
    ? null
    : `${invalid} is not a CIDR network such as 10.0.0.0/8 or fd12:3456::/32`
}

/** The broker options for outbound requests, such as webhook deliveries. */
export const egressOptions = {
  'egress.allowed.networks': list(
    '',
    "SSRF protection: CIDR networks, such as 10.0.0.0/8, that webhooks may reach over HTTP or HTTPS on any port. Other destinations must be public addresses, over HTTPS on port 443. The broker's own listeners and cloud metadata addresses (such as 169.254.169.254) are always blocked. Add 64:ff9b::/96 to reach public IPv4 addresses through NAT64.",
    { isMillraceOnly: true, check: validateNetworks },
  ),
  'egress.tenant.allowed.networks': list(
    '',
    'Replaces egress.allowed.networks for webhooks that belong to a tenant. Your customers choose these URLs and can read the responses, so list only networks that every customer may reach.',
    { isMillraceOnly: true, check: validateNetworks },
  ),
}
