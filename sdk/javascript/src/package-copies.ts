/**
 * Lets copies of this package work together. Next.js bundles one copy for each kind of route, and a client from one
 * copy then meets the error classes and adapters of another (ADR 131).
 */

const ERROR_NAME = Symbol.for('millrace-client.error-name')

/** Returns the value that all copies of the package in this process have for `name`. The first copy provides it. */
export function shared<Value>(name: string, initial: Value): Value {
  const values = globalThis as unknown as Record<symbol, Value>
  const key = Symbol.for(`millrace-client.${name}`)
  values[key] ??= initial
  return values[key]
}

/**
 * Sets the `name` of a class of errors, and makes `instanceof` accept the errors of the same class in other copies of
 * the package. The name is explicit, because bundlers rename classes. An application's subclass is not affected.
 */
export function nameError(errorClass: { readonly prototype: Error }, name: string): void {
  Object.defineProperties(errorClass.prototype, {
    name: { value: name, writable: true, configurable: true },
    [ERROR_NAME]: { value: name },
  })
  Object.defineProperties(errorClass, { name: { value: name }, [Symbol.hasInstance]: { value: isInstance } })
}

function isInstance(this: { readonly prototype: Error }, value: unknown): boolean {
  const name = ownName(this.prototype)
  for (let link = Object.getPrototypeOf(Object(value)); link !== null; link = Object.getPrototypeOf(link))
    if (link === this.prototype || (name !== undefined && ownName(link) === name)) return true
  return false
}

function ownName(prototype: object): unknown {
  return Object.getOwnPropertyDescriptor(prototype, ERROR_NAME)?.value
}
