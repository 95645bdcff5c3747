function tokenInUrl(): string | undefined {
  return /^#token=([\w.~+/=-]*)/.exec(location.hash)?.[1]
}

/** The token of the link that opened this tab or frame, or an empty string. */
export const TOKEN: string = tokenInUrl() ?? history.state ?? ''

/**
 * Stores the token in the current history entry, where it survives a reload. `sessionStorage` can be blocked in a
 * cross-site frame, and would be shared by the frames of different tenants.
 */
function storeToken(): void {
  history.replaceState(TOKEN, '')
}

// A copied URL must not grant access.
if (tokenInUrl() !== undefined) location.replace('#/')
storeToken()
addEventListener('popstate', storeToken)
addEventListener('hashchange', () => (tokenInUrl() === undefined ? storeToken() : location.reload()))
