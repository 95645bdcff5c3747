import { signal } from '@preact/signals'

type Query = Readonly<Record<string, string | number | undefined>>

function parseLocation() {
  const [path = '', query] = location.hash.replace(/^#\/?/, '').split(/\?(.*)/s)
  return { segments: path.split('/').map(decodeSegment), query: new URLSearchParams(query) }
}

/** Replaces unpaired surrogates, on which `encodeURIComponent` throws. */
function encodeSegment(segment: string | number): string {
  return encodeURIComponent(String(segment).replace(/\p{Surrogate}/gu, '\ufffd'))
}

function decodeSegment(segment: string): string {
  try {
    return decodeURIComponent(segment)
  } catch {
    return segment
  }
}

/** The path segments and query parameters of the URL fragment, such as `#/topics/orders?key=7`. */
export const route = signal(parseLocation())
addEventListener('hashchange', () => {
  route.value = parseLocation()
})

/** Returns the URL of a console page. Escapes the segments, and omits empty query parameters. */
export function href(segments: readonly (string | number)[], query: Query = {}): string {
  const entries = Object.entries(query).map(([name, value]) => [name, String(value ?? '')])
  const search = new URLSearchParams(entries.filter(([, value]) => value !== '')).toString()
  return `#/${segments.map(encodeSegment).join('/')}${search && `?${search}`}`
}

/** Opens a console page. Takes the same arguments as `href`. */
export function navigate(segments: readonly (string | number)[], query?: Query): void {
  location.hash = href(segments, query)
  route.value = parseLocation()
}

/** Returns a query parameter of the current page. The calling component renders again when it changes. */
export function parameter(name: string, fallback = ''): string {
  return route.value.query.get(name) ?? fallback
}

/** Changes query parameters of the current page. An empty value removes one. Back undoes only a `push`. */
export function setParameters(changes: Query, mode: 'push' | 'replace' = 'replace'): void {
  const { segments, query } = route.peek()
  history[`${mode}State`](history.state, '', href(segments, { ...Object.fromEntries(query), ...changes }))
  route.value = parseLocation()
}

/** Binds a form field to a query parameter. A change returns a paginated list to its first page. */
export function bindParameter(name: string, fallback = '') {
  return {
    value: parameter(name, fallback),
    onChange: (value: string) => setParameters({ [name]: value, cursor: '' }),
  }
}
