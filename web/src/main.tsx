import { render } from "preact";
import { App } from "./app/App";
import { startSession } from "./auth/session";
import { LinkPage } from "./pages/standing/LinkPage";
import "./styles/index.css";

const isLink = location.pathname === "/standing";
if (!isLink) void startSession();
const root = document.getElementById("app");
if (root) render(isLink ? <LinkPage /> : <App />, root);
