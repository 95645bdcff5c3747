/*
 * A browser's history outlives a logout from the application, so a page that comes from the history gets no token
 * (ADR 120).
 */
const STORAGE_KEY = 'millrace-portal-reload'
/** The allowed error of the browser's clocks, which are coarse on purpose. */
const CLOCK_ERROR_MS = 1_000

/** Whether the portal is in a frame. A frame cannot know if its parent page is still for the same customer. */
export const IS_EMBEDDED = window.parent !== window

const [loading] = performance.getEntriesByType('navigation') as PerformanceNavigationTiming[]

function tokenInUrl(): string | undefined {
  return /^#token=([\w.~+/=-]*)/.exec(location.hash)?.[1]
}

/** Uses the storage of a stand-alone tab, unless the browser blocks it. Frames would share it with each other. */
function withTabStorage<Result>(use: (storage: Storage) => Result): Result | undefined {
  try {
    return IS_EMBEDDED ? undefined : use(sessionStorage)
  } catch {
    return undefined
  }
}

/** Removes the token that the tab's previous page has left. Returns it only if this page is a reload of that one. */
function takeReloadedToken(storage: Storage): string | undefined {
  const left: { token: string; atMs: number } | null = JSON.parse(storage.getItem(STORAGE_KEY) ?? 'null')
  storage.removeItem(STORAGE_KEY)
  if (left === null || loading?.type !== 'reload') return undefined
  // A restored session can also count as a reload. But only a real one starts while the previous page is still open.
  return Math.abs(Date.now() - left.atMs) < performance.now() + CLOCK_ERROR_MS ? left.token : undefined
}

const reloadedToken = withTabStorage(takeReloadedToken)

/** The token of the link that opened this tab or frame, or an empty string. */
export const TOKEN: string = loading?.type === 'back_forward' ? '' : (tokenInUrl() ?? reloadedToken ?? '')

let isClosed = false
/** Whether Back or Forward caused the latest change of the fragment. Always false without the Navigation API. */
let isTraversal = false

/** Hides the tenant's data for the rest of this page's life. */
function close(): void {
  isClosed = true
  document.documentElement.hidden = true
}

/** A copied URL must not grant access. */
function removeTokenFromUrl(): void {
  if (tokenInUrl() !== undefined) location.replace('#/')
}

removeTokenFromUrl()
const { navigation } = window as { navigation?: EventTarget }
navigation?.addEventListener('currententrychange', (event) => {
  isTraversal = Reflect.get(event, 'navigationType') === 'traverse'
})
// A new link differs only in its fragment, so the browser does not load a new page by itself.
addEventListener('hashchange', () => {
  if (tokenInUrl() === undefined) return
  if (isTraversal) return removeTokenFromUrl()
  close()
  location.reload()
})
addEventListener('pagehide', ({ persisted }) => {
  if (!isClosed && !persisted)
    withTabStorage((storage) =>
      storage.setItem(STORAGE_KEY, JSON.stringify({ token: TOKEN, atMs: Date.now() })),
    )
  close()
})
// The back/forward cache has restored the page with its memory.
addEventListener('pageshow', ({ persisted }) => {
  if (!persisted) return
  removeTokenFromUrl()
  location.reload()
})
