/** A violated invariant. */
export class Violation extends Error {
  override readonly name = 'Violation'
}
