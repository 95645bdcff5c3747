/** A violated guarantee of the cluster. */
export class Violation extends Error {
  override readonly name = 'Violation'
}
