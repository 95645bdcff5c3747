import { PeerNetwork } from '../../../src/broker/peers/peer-network.ts'
import { PeerRequestError } from '../../../src/broker/peers/peer-requests.ts'

const { request } = PeerNetwork.prototype

/** Drops the selected inter-broker requests in this process, replacing any earlier selection. Raft is not affected. */
export function losePeerRequests(isLost: (name: string) => boolean): void {
  PeerNetwork.prototype.request = function (this: PeerNetwork, node, name, ...rest) {
    if (isLost(name)) return Promise.reject(new PeerRequestError('lost', `the ${name} request was dropped`))
    return request.call(this, node, name, ...rest)
  }
}

/** Ends the effect of `losePeerRequests`. */
export function restorePeerRequests(): void {
  PeerNetwork.prototype.request = request
}
