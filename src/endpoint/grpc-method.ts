import type { Principal } from '../model/security/access-control.ts'
import type { Permission } from '../model/security/permissions.ts'

/** A unary gRPC method that a service provides. */
export interface GrpcMethod {
  /** The HTTP/2 request path, in the form `/package.Service/Method`. */
  readonly path: string
  /**
   * Returns the permissions that a request requires. A malformed request requires none, and `handle` rejects
   * it.
   */
  requires(request: Buffer): Iterable<Permission>
  /**
   * Handles a protobuf request. Resolves to the encoded response, or to an error message if the request is
   * invalid.
   */
  handle(request: Buffer, principal: Principal): Promise<Buffer | string>
}
