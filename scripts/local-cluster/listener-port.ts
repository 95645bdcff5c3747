/** Matches a config that opens an additional listener on a fixed port. */
const LISTENER_SETTING = /^((?:resp|rls|webhook\.portal)\.listener=.*:)([1-9]\d*)$/

/**
 * Adds `node - 1` to the port in a listener config, so that brokers do not collide. Other arguments are
 * unchanged.
 */
export function offsetListenerPort(node: number, arg: string): string {
  return arg.replace(LISTENER_SETTING, (_, start: string, port: string) => start + (Number(port) + node - 1))
}
