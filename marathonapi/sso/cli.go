package sso

import (
	"encoding/json"
	"fmt"
	"math"
	"net/http"

	"stadion/core"
	"stadion/marathonapi/types"
)

func (s *Service) listMethods(w http.ResponseWriter, _ *http.Request) {
	writeJSON(w, http.StatusOK, types.LoginMethods{Issuer: s.Provider.cfg.Issuer})
}

func (s *Service) startDeviceLogin(w http.ResponseWriter, r *http.Request) {
	if err := readJSON(r, &struct{}{}); err != nil {
		writeError(w, err)
		return
	}

	login, err := s.Provider.startDeviceLogin(r.Context())
	if err != nil && kindOf(err) != core.NotImplemented {
		err = s.rejectLogin(r, cliSession, "", err)
	}
	writeResult(w, login, err)
}

func (s *Service) startLoopbackLogin(w http.ResponseWriter, r *http.Request) {
	var request types.LoopbackRequest
	if err := readJSON(r, &request); err != nil {
		writeError(w, err)
		return
	}
	if !isPort(request.Port) || request.State == "" || request.CodeChallenge == "" {
		writeError(w, core.Errorf(core.BadRequest, "The request needs the fields port, state and codeChallenge."))
		return
	}

	page, err := s.Provider.authorizationURL(r.Context(), loopbackURL(request.Port), request.State, request.CodeChallenge, request.IsRetry)
	if err != nil {
		err = s.rejectLogin(r, cliSession, "", err)
	}
	writeResult(w, types.LoopbackLogin{AuthorizationURL: page}, err)
}

// finishCLILogin exchanges a device code or an authorization code for a session.
func (s *Service) finishCLILogin(w http.ResponseWriter, r *http.Request) {
	result, err := s.logIn(r, cliSession, func() (user, error) {
		var request types.SessionRequest
		if err := readJSON(r, &request); err != nil {
			return user{}, err
		}

		switch {
		case request.DeviceCode != "":
			return s.Provider.redeemDeviceCode(r.Context(), request.DeviceCode)
		case request.Code != "" && request.CodeVerifier != "" && isPort(request.Port):
			return s.Provider.redeemCode(r.Context(), loopbackURL(request.Port), request.Code, request.CodeVerifier)
		}
		return user{}, core.Errorf(core.BadRequest, "The request needs either deviceCode, or code, codeVerifier and port.")
	})
	writeResult(w, result, err)
}

func isPort(port int) bool { return port > 0 && port <= math.MaxUint16 }

// loopbackURL returns the redirect URL of a command-line login. A client can choose only the port, so it cannot make
// the provider send an authorization code to another machine.
func loopbackURL(port int) string { return fmt.Sprintf("http://127.0.0.1:%d/callback", port) }

// readJSON decodes the body of a request from the command line. It rejects requests from web pages.
func readJSON(r *http.Request, into any) error {
	if r.Header.Get("Origin") != "" {
		return core.Errorf(core.Forbidden, "Web pages cannot use the login of the command line.")
	}
	if json.NewDecoder(r.Body).Decode(into) != nil {
		return core.Errorf(core.BadRequest, "The request body must be a JSON object of at most %d bytes.", maxBodyBytes)
	}
	return nil
}

// errorBody is the API's format for errors.
type errorBody struct {
	Message string `json:"message"`
}

// writeResult responds with err if it is not nil, and with result otherwise.
func writeResult(w http.ResponseWriter, result any, err error) {
	if err != nil {
		writeError(w, err)
		return
	}
	writeJSON(w, http.StatusOK, result)
}

func writeError(w http.ResponseWriter, err error) {
	writeJSON(w, statusOf(err), errorBody{err.Error()})
}

func writeJSON(w http.ResponseWriter, status int, body any) {
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	_ = json.NewEncoder(w).Encode(body) // The write fails only if the client has disconnected.
}
