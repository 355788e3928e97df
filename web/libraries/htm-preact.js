// The parts of Preact and htm that the dashboard uses. After a change, run `make web-libraries`.
export { default as htm } from 'htm';
export { h, render } from 'preact';
export { useEffect, useLayoutEffect, useMemo, useRef, useState } from 'preact/hooks';
