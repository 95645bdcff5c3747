import type { Environment } from '../../base/environment.ts'
import type { Network } from '../../base/network.ts'
import type { FeatureValidator, PeerIdentity } from './hello.ts'

/** The dependencies, identity and credentials shared by all of a broker's inter-broker connections. */
export interface PeerContext {
  readonly network: Network
  readonly environment: Environment
  readonly identity: PeerIdentity
  /**
   * The secret that all brokers share, or null for no authentication. It must resist offline guessing,
   * because an impostor that accepts a connection receives an HMAC made with it.
   */
  readonly secret: string | null
  /** Checks that a peer's release is compatible. Default: all releases are accepted. */
  readonly validateFeatures?: FeatureValidator | undefined
}
