// The dashboard's own types.

/** An app in store.js. */
interface StoredApp {
  spec: API.LiveApp;
  ids: Set<string>;
  n: ReturnType<typeof import('../static/assets/store.js').noCounts>;
}

/** A cell in store.js. */
interface StoredCell {
  spec: API.CellStatus;
  ids: Set<string>;
}

/** A component's properties. T has those that hold values of the API; the others aren't checked. */
type Props<T> = T & Record<string, any>;
