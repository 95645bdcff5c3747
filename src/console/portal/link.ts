/** The key includes the path, because a proxy can serve several portals on one origin. */
const STORAGE_KEY = `portal-token:${location.pathname}`

/** Moves a link's token from the URL to this tab's storage, so that a copied URL does not grant access. */
function takeToken(): boolean {
  const token = /^#token=([\w.~+/=-]*)/.exec(location.hash)?.[1]
  if (token === undefined) return false
  sessionStorage.setItem(STORAGE_KEY, token)
  location.replace('#/')
  return true
}

takeToken()
addEventListener('hashchange', () => takeToken() && location.reload())

/** The token of the link that opened this tab, or an empty string. */
export const TOKEN = sessionStorage.getItem(STORAGE_KEY) ?? ''
