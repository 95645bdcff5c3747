export interface HostAndPort {
  readonly host: string
  readonly port: number
}

/** The value of an option that names a listener, where there is to be none. */
export const NO_LISTENER = 'none'

const HOST_PORT = /^(?:\[[0-9a-fA-F:.%\w]+\]|[^:\s/[\]]+)?:(\d{1,5})$/

/** The fault of a text that is to be HOST:PORT, or :PORT for every interface; null: it is. */
export function hostAndPortFault(text: string): string | null {
  const match = HOST_PORT.exec(text.trim())
  return match !== null && Number(match[1]) <= 65535
    ? null
    : 'Value must be HOST:PORT, or :PORT for all interfaces'
}

/** The parts of a text without that fault. */
export function hostAndPortOf(text: string): HostAndPort {
  const colon = text.trim().lastIndexOf(':')
  return {
    host: text
      .trim()
      .slice(0, colon)
      .replace(/^\[|\]$/g, ''),
    port: Number(text.trim().slice(colon + 1)),
  }
}

/** The address that the option of a listener names; null: there is to be none. */
export function listenerOf(text: string | null): HostAndPort | null {
  return text === null || text === NO_LISTENER ? null : hostAndPortOf(text)
}

/** Whether only this machine reaches a listener at that host. */
export function isLoopback(host: string): boolean {
  return /^(?:127(?:\.\d+){1,3}|localhost|::1)$/i.test(host)
}

/** Both as one text, which `hostAndPortOf` takes. */
export function formatHostAndPort({ host, port }: HostAndPort): string {
  return `${host.includes(':') ? `[${host}]` : host}:${port}`
}
